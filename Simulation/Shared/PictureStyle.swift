// PictureStyle.swift: the colors of timelines, in light and dark mode.
// Belongs here: the style sheet. Never here: event selection (PictureRows.swift), shapes (TimelinePage.swift).
// Contrast against the background is at least 4.5 for text (WCAG 2.2, 1.4.3), and 3 for lines and marks (1.4.11).

enum PictureStyle {
    /// Returns the CSS class for a kind of event.
    static func name(of kind: TraceKind) -> String {
        switch kind {
        case .fault, .broken: "fault"
        case .lost, .filtered, .heldBack: "gone"
        case .started, .ended, .becameLeader, .deposed, .healed, .phase, .member, .own: "big"
        case .message, .arrived, .call, .answer, .checkpoint, .snapshotFetched, .reported: "small"
        }
    }

    static let sheet = """
        :root{--paper:#fff;--stripe:#f3f5f8;--ink:#1b1e23;--faint:#5b6470;--lane:#858e9b;
        --sent:#1d5fbf;--gone:#a83800;--fault:#b3002d;--reign:#1a7f37}
        @media (prefers-color-scheme:dark){
        :root{--paper:#14171c;--stripe:#1a1e25;--ink:#dfe3ea;--faint:#9aa4b2;--lane:#6e7885;
        --sent:#7fb2ff;--gone:#ffab66;--fault:#ff8f9e;--reign:#4ac26b}}
        body{margin:0;background:var(--paper);color:var(--ink);font:14px/1.5 sans-serif}
        #whole,#beats:checked~#quiet{display:none}#beats:checked~#whole{display:block}
        section>p{margin:0;padding:8px;max-width:80em}#beats{margin-left:8px}
        header,#end{margin:0;padding:8px;max-width:80em}
        h1,#end{font-size:16px;font-weight:bold;margin:0}
        ul{list-style:none;margin:8px 0;padding:0}
        header svg{display:inline-block;vertical-align:middle}
        nav{position:sticky;top:0;height:24px;background:var(--paper);font:13px monospace;
        border-bottom:1px solid var(--lane)}
        nav>*{position:absolute;top:3px}nav *{color:var(--ink)}
        svg{display:block}text{font:12px monospace;fill:var(--ink)}
        .stripe{fill:var(--stripe)}.lane{stroke:var(--lane)}.rule{stroke:var(--ink)}
        .sent{stroke:var(--sent);marker-end:url(#head)}.head{fill:var(--sent)}
        path.gone,line.gone{stroke:var(--gone);stroke-width:1.5;fill:none}
        .part,.rule{stroke-dasharray:4 3}
        circle{fill:var(--ink)}circle.small{fill:var(--faint);r:2px}circle.fault{fill:var(--fault)}
        .band,.broken{fill:var(--fault);opacity:0.2}.reign{stroke:var(--reign);stroke-width:7}
        text.time{fill:var(--faint)}text.gone{fill:var(--gone)}
        text.fault{fill:var(--fault);font-weight:bold}text.big{font-weight:bold}
        """

    /// Shared SVG definitions: the arrowhead and the striped row background.
    static let definitions = """
        <defs><marker id='head' viewBox='0 0 8 8' refX='8' refY='4' markerWidth='7' \
        markerHeight='7' markerUnits='userSpaceOnUse' orient='auto'>\
        <path class='head' d='M0 0L8 4L0 8z'/></marker>\
        <pattern id='stripes' y='8' width='100' height='32' patternUnits='userSpaceOnUse'>\
        <rect class='stripe' width='100' height='16'/></pattern></defs>
        """
}
