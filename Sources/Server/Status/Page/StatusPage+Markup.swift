// StatusPage+Markup.swift: the HTML and CSS of the status page.
// Belongs here: structure, colors and layout. Never here: any data, which the script adds as text nodes.

extension StatusPage {
    static let markup = """
        <div id="stale" role="alert" hidden></div>
        <main id="page">
          <header>
            <p id="where">Martlet</p>
            <h1 id="verdict">Loading…</h1>
            <p id="facts"></p>
            <noscript>This page needs JavaScript. Its data is at <a href="status.json">status.json</a>.</noscript>
          </header>
          <section id="findings" aria-label="Findings"></section>
          <div class="cluster">
            <section class="card">
              <svg id="picture" viewBox="0 0 340 300" role="img" aria-label="Members and their links"></svg>
            </section>
            <section class="card"><h2>Members</h2><table id="members"></table></section>
          </div>
          <section id="charts" aria-label="The last hour"></section>
          <section class="card"><h2>Events</h2><div id="timeline"></div><table id="events"></table></section>
        <section class="card"><h2>Leader changes</h2><table id="changes"></table></section>
        </main>
        """

    static let style = """
        :root {
          color-scheme: light dark;
          --back: #f4f5f7; --card: #fff; --text: #1b1f24; --faint: #5b6570; --line: #d8dce1;
          --good: #187a3c; --warn: #9a6100; --bad: #c4262e; --chart: #2563c9;
        }
        @media (prefers-color-scheme: dark) {
          :root {
            --back: #101317; --card: #1a1f25; --text: #e6e9ed; --faint: #98a2ad; --line: #313942;
            --good: #4cc373; --warn: #e3a83b; --bad: #ff7070; --chart: #6ea3ff;
          }
        }
        * { box-sizing: border-box; }
        body { margin: 0; background: var(--back); color: var(--text); font: 15px/1.45 system-ui, sans-serif; }
        main { max-width: 1100px; margin: auto; padding: 16px; display: grid; gap: 12px; }
        main > *, .cluster > *, #charts > * { min-width: 0; }
        main.stale { opacity: .4; filter: grayscale(1); }
        h1, h2, p, ul { margin: 0; overflow-wrap: anywhere; }
        h1 { font-size: 26px; line-height: 1.25; }
        h1::first-letter { text-transform: uppercase; }
        h2, #where, #facts, th, .faint { color: var(--faint); font-size: 13px; font-weight: 500; }
        #stale { position: sticky; top: 0; z-index: 1; padding: 12px 16px; background: #c4262e; color: #fff; }
        .good { color: var(--good); } .warn { color: var(--warn); } .bad { color: var(--bad); }
        .card { background: var(--card); border: 1px solid var(--line); border-radius: 8px; padding: 12px 14px; }
        #findings { display: grid; gap: 8px; }
        #findings:empty { display: none; }
        .finding { border-left: 4px solid currentColor; }
        .finding ul, .finding p { color: var(--text); font-size: 14px; }
        .finding ul { padding-left: 18px; }
        .cluster { display: grid; gap: 12px; grid-template-columns: 340px 1fr; }
        #charts { display: grid; gap: 12px; grid-template-columns: repeat(auto-fit, minmax(230px, 1fr)); }
        #charts b { font-size: 20px; }
        #charts .faint { display: flex; justify-content: space-between; font-size: 12px; }
        svg { display: block; width: 100%; }
        #picture { max-width: 340px; margin: auto; }
        #picture line { stroke: currentColor; stroke-width: 2; }
        #picture line.bad { stroke-dasharray: 5 4; }
        #picture circle { fill: var(--card); stroke: currentColor; stroke-width: 3; }
        #picture circle.leader { fill: currentColor; }
        #picture circle.learner { stroke-dasharray: 4 3; }
        #picture text { fill: var(--text); font-size: 14px; text-anchor: middle; }
        #picture text.small { fill: var(--faint); font-size: 12px; }
        #picture text { stroke: var(--card); stroke-width: 5; paint-order: stroke; }
        #charts svg { height: 56px; border-bottom: 1px solid var(--line); overflow: visible; }
        #charts path { fill: none; stroke: var(--chart); stroke-width: 2; stroke-linecap: round; }
        #charts path { vector-effect: non-scaling-stroke; }
        #timeline { display: grid; gap: 4px 10px; grid-template-columns: fit-content(30%) minmax(0, 1fr); }
        #timeline { margin: 6px 0; overflow-wrap: anywhere; }
        #timeline svg { height: 20px; background: var(--back); border-radius: 3px; overflow: visible; }
        #timeline line, #timeline rect { stroke: currentColor; stroke-width: 3; fill: currentColor; }
        #timeline .note { color: var(--chart); }
        #timeline p.faint { grid-column: 2; display: flex; justify-content: space-between; }
        table { width: 100%; border-collapse: collapse; font-size: 14px; }
        th, td { padding: 6px 10px 6px 0; text-align: left; vertical-align: top; }
        td { border-top: 1px solid var(--line); }
        .figure { white-space: nowrap; }
        td:first-child, td:last-child { overflow-wrap: anywhere; }
        @media (max-width: 900px) { .cluster { grid-template-columns: 1fr; } }
        @media (max-width: 640px) {
          tr:has(th) { display: none; }
          tr { display: grid; grid-template-columns: repeat(3, minmax(0, 1fr)); padding: 6px 0; }
          tr + tr + tr { border-top: 1px solid var(--line); }
          td { border: 0; padding: 3px 8px 3px 0; overflow-wrap: anywhere; }
          td::before { content: attr(data-title); display: block; color: var(--faint); font-size: 12px; }
          #changes td:last-child, #events td:last-child { grid-column: 1 / -1; }
        }
        """
}
