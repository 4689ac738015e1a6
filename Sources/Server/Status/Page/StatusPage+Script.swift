// StatusPage+Script.swift: the JavaScript of the status page: polls status.json, and draws it.
// Belongs here: presentation. Never here: judging the cluster, which the server does.
// Invariant: data enters the page only as text nodes and attribute values, never as markup.

extension StatusPage {
    static let script = #"""
        "use strict";
        const POLL_MS = 2000, TIMEOUT_MS = 4000, HOUR = 3600, DAY = 86400;
        const byID = id => document.getElementById(id);

        function fill(node, attributes, children) {
          for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
          node.append(...children);
          return node;
        }
        const html = (tag, attributes, ...children) => fill(document.createElement(tag), attributes, children);
        const svg = (tag, attributes, ...children) =>
          fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

        // Replaces only what has changed, so that a selected command can be copied.
        function show(id, ...children) {
          const node = byID(id), next = fill(node.cloneNode(), {}, children);
          if (!node.isEqualNode(next)) node.replaceChildren(...next.childNodes);
        }

        const number = value => value.toLocaleString("en", {maximumFractionDigits: value < 10 ? 1 : 0});
        const latency = ms => ms === null ? "–" : ms < 0.1 ? "<0.1 ms" : `${number(ms)} ms`;
        function size(bytes) {
          const unit = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
          return `${number(bytes / 1000 ** unit)} ${["B", "kB", "MB", "GB", "TB"][unit]}`;
        }
        function span(seconds) {
          const units = [[86400, "days"], [3600, "h"], [60, "min"]];
          const [length, name] = units.find(([length]) => seconds >= 2 * length) ?? [1, "s"];
          return `${Math.round(Math.max(0, seconds) / length)} ${name}`;
        }
        const age = (status, time) => (status.time - Date.parse(time)) / 1000;
        const tone = member => member.working ? "good" : member.release ? "warn" : "bad";

        function table(id, titles, rows) {
          const parts = content => typeof content !== "string" ? [content] :
            content.split(/(\b\d[\d.,:]*\s(?:[kMGT]?B|[mµ]?s|min|h|days?|[AP]M)\b)/)
              .map((part, index) => index % 2 ? html("span", {class: "figure"}, part) : part);
          const cell = (content, column) => html("td", {"data-title": titles[column]}, ...parts(content));
          show(id, html("tr", {}, ...titles.map(title => html("th", {scope: "col"}, title))),
            ...rows.map(row => html("tr", {}, ...row.map(cell))));
        }

        function drawHeader(status) {
          document.title = `${status.state} · Martlet`;
          show("where", `Martlet cluster ${status.cluster_id ?? ""}, as ${status.viewed_from} sees it`);
          show("verdict", status.verdict);
          byID("verdict").className = {healthy: "good", degraded: "warn"}[status.state] ?? "bad";
          show("facts", (status.standby ? `Standby: ${status.standby.summary}. ` : "") +
            `Desired size: ${status.desired_size ?? "not set"}. ` +
            `Failure detection: ${status.failure_detection ?? "unknown"}.`);
          show("findings", ...status.findings.map(finding =>
            html("article", {class: `card finding ${finding.severity === "critical" ? "bad" : "warn"}`},
              html("strong", {}, finding.summary),
              html("ul", {}, ...finding.evidence.map(line => html("li", {}, line))),
                    ...finding.since
                        ? [html("p", {}, html("b", {}, "Since: "), new Date(finding.since).toLocaleString())] : [],
              html("p", {}, html("b", {}, "Fix: "), finding.fix))));
        }

        // Each member draws its half of a link, so a one-way partition is a half-broken line.
        function drawPicture(members) {
          const places = new Map(members.map((member, index) => {
            const angle = 2 * Math.PI * index / members.length, radius = members.length > 1 ? 100 : 0;
            const middle = members.length === 3 ? 175 : 150;
            return [member.id, [170 + 1.1 * radius * Math.sin(angle), middle - radius * Math.cos(angle)]];
          }));
          const lines = [], nodes = [];
          for (const member of members) {
            const [x, y] = places.get(member.id);
            for (const link of member.links.filter(link => places.has(link.to))) {
              const [toX, toY] = places.get(link.to), other = members.find(other => other.id === link.to);
              const reach = other.links.length ? 0.5 : 1;
              const isUp = link.connected && (other.release !== null || other.working);
              const end = {x2: x + (toX - x) * reach, y2: y + (toY - y) * reach};
              const about = isUp ? latency(link.round_trip_ms) : link.error ?? "no response";
              lines.push(svg("line", {x1: x, y1: y, ...end, class: isUp ? "good" : "bad"},
                svg("title", {}, `${member.name} to ${other.name}: ${about}`)));
            }
            const letters = [...member.name], top = y < 140 ? y - 40 : y + 35;
            const name = letters.length > 14 ? letters.slice(0, 13).join("") + "…" : member.name;
            nodes.push(svg("circle", {cx: x, cy: y, r: 16, class: `${tone(member)} ${member.role}`}),
              svg("text", {x, y: top}, name),
              svg("text", {x, y: top + 15, class: "small"}, member.working ? member.role : member.condition));
          }
          show("picture", ...lines, ...nodes);
        }

        function drawTables(status) {
          const titles = ["Name", "Role", "State", "Lag", "Size", "Fsync", "Backup", "Certificates", "Release"];
          table("members", titles, status.members.map(member => {
            const state = [member.condition, ...member.alarms].join(", ");
            const start = [html("b", {}, member.name), member.role, html("span", {class: tone(member)}, state)];
            if (member.release === null) return [...start, ...Array(6).fill("–")];
            const quota = member.quota_bytes ? ` of ${size(member.quota_bytes)}` : "";
            const left = -age(status, member.certificate_expiry);
            return [...start, `${member.lag ?? "–"}`, size(member.used_bytes) + quota, latency(member.fsync_ms),
              member.last_backup ? `${span(age(status, member.last_backup))} ago` : "–",
              member.certificate_expiry ? left > 0 ? `${span(left)} left` : "expired" : "–", member.release];
          }));
          if (!status.leader_changes.length) {
            return show("changes", html("caption", {}, "None recorded."));
          }
          table("changes", ["Time", "Leader", "Outage", "Cause"], status.leader_changes.slice(0, 5).map(change => [
            new Date(change.time).toLocaleString(), `${change.from} → ${change.to}`, `${number(change.outage_ms)} ms`,
            change.description]));
        }

        // One lane for each member, and one for the cluster; a bar is as long as its event lasted.
        function drawEvents(status) {
            const begin = event => age(status, event.time);
            const end = event => event.ongoing ? 0 : begin(event) - event.duration_seconds;
            const events = status.events.filter(event => end(event) <= DAY);
            const seconds = Math.min(DAY, Math.max(120, ...events.map(begin)));
            const x = age => Math.min(100, Math.max(0, 100 - 100 * age / seconds));
            const length = event =>
                event.ongoing ? "ongoing" : event.duration_seconds ? span(event.duration_seconds) : "–";
            const outages = ["stopped", "crashed", "paused", "unreachable", "alarm"];
            const mark = event => svg("rect", {
                x: `${x(begin(event)).toFixed(1)}%`, y: 3, height: 14,
                width: `${Math.max(0.1, x(end(event)) - x(begin(event))).toFixed(1)}%`,
                class: outages.includes(event.kind) ? "bad" : event.duration_seconds === 0 ? "note" : "warn",
            }, svg("title", {}, `${new Date(event.time).toLocaleString()}: ${event.description}`));
            const lanes = new Set([...status.members.map(member => member.name), ...events.map(event => event.member)]);
            show("timeline", ...[...lanes].flatMap(name => [html("b", {}, name ?? "cluster"),
                svg("svg", {role: "img", "aria-label": `Events of ${name ?? "the cluster"}`},
                    ...events.filter(event => event.member === name).map(mark))]),
                html("p", {class: "faint"}, html("span", {}, `${span(seconds)} ago`), html("span", {}, "now")));
            if (!events.length) return show("events", html("caption", {}, "None in the last day."));
            table("events", ["Time", "Member", "Length", "Event"], events.slice(-8).reverse().map(event => [
                new Date(event.time).toLocaleString(), event.member ?? "cluster", length(event), event.description]));
        }

        function chart(title, headline, note, path, seconds) {
          return html("article", {class: "card"}, html("h2", {}, title), html("b", {}, headline),
            svg("svg", {viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true"},
              svg("path", {d: path})),
            html("p", {class: "faint"},
              html("span", {}, `${span(seconds)} ago`), html("span", {}, note), html("span", {}, "now")));
        }

        function drawCharts(status) {
          // A member that started recently has less than an hour to show.
          const seconds = Math.min(HOUR, Math.max(120, status.history[0]?.[0] ?? 0));
          const x = age => Math.max(0, 100 - 100 * age / seconds).toFixed(2);
          function series(title, column, text) {
            const values = status.history.map(point => point[column]);
            const top = Math.max(0, ...values), last = values.at(-1) ?? null;
            const path = values.map((value, index) => value === null ? "" :
              `${(values[index - 1] ?? null) === null ? "M" : "L"}${x(status.history[index][0])} ` +
              `${(98 - 92 * value / (top || 1)).toFixed(1)}h0`).join("");
            return chart(title, last === null ? "–" : text(last), top ? `peak ${text(top)}` : "", path, seconds);
          }
          const changes = status.leader_changes.map(change => age(status, change.time)).filter(age => age <= seconds);
          show("charts", series(`Requests to ${status.viewed_from}`, 1, value => `${number(value)}/s`),
            series("Mean latency", 2, latency), series("Database size", 3, size),
            chart("Leader changes", `${changes.length}`, "", changes.map(age => `M${x(age)} 10V98`).join(""), seconds));
        }

        let lastResponse = null, viewedFrom = "This member";
        async function poll() {
          let status = null;
          try {
            const response = await fetch("status.json", {signal: AbortSignal.timeout(TIMEOUT_MS)});
            if (response.ok) status = await response.json();
          } catch {
            // The banner says so.
          }
          setTimeout(poll, POLL_MS);
          byID("stale").hidden = status !== null;
          byID("page").className = status ? "" : "stale";
          if (!status) {
            document.title = "not responding · Martlet";
            const since = lastResponse ? ` This page shows the state at ${lastResponse.toLocaleTimeString()}.` : "";
            return show("stale", `${viewedFrom} is not responding.${since} Try the page of another member.`);
          }
          [lastResponse, viewedFrom] = [new Date(), status.viewed_from];
          drawHeader(status);
          drawPicture(status.members);
          drawTables(status);
          drawCharts(status);
          drawEvents(status);
        }
        poll();
        """#
}
