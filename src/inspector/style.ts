/**
 * The inspector's styles, scoped to its shadow root. All colours derive from three that a page can
 * set: the background (ground), the text (ink) and an accent. They default to the browser's colours
 * for the page's `color-scheme`, so they work in light and dark mode. Lengths do not depend on the
 * page's font.
 */
export const STYLE = `
:host {
  all: initial !important;
  color-scheme: inherit !important;
  display: block !important;
  width: 100% !important;
}

.inspector {
  --ground: var(--tabkeeper-ground, Canvas);
  --ink: var(--tabkeeper-ink, CanvasText);
  --accent: var(--tabkeeper-accent, color-mix(in srgb, #2b7de9 86%, var(--ink)));
  --soft: color-mix(in srgb, var(--ink) 68%, var(--ground));
  --line: color-mix(in srgb, var(--ink) 14%, var(--ground));
  --edge: color-mix(in srgb, var(--ink) 48%, var(--ground));
  --sunk: color-mix(in srgb, var(--ink) 5%, var(--ground));
  --failed: color-mix(in srgb, #e0443a 84%, var(--ink));
  --running: var(--accent);
  --waiting: color-mix(in srgb, #b87503 84%, var(--ink));
  --done: color-mix(in srgb, #14955f 84%, var(--ink));
  --cancelled: var(--soft);
  --mono: ui-monospace, "SF Mono", "Cascadia Mono", Menlo, Consolas, monospace;
  container-type: inline-size;
  background: var(--ground);
  color: var(--ink);
  font: 0.9em/1.5 system-ui, -apple-system, "Segoe UI", Roboto, sans-serif;
  text-align: start;
  -webkit-text-size-adjust: 100%;
}

*, *::before, *::after { box-sizing: border-box; }
[hidden] { display: none !important; }
h3, h4, p, ul, ol, dl, dd, pre { margin: 0; padding: 0; }
ul, ol { list-style: none; }
h3 { font-size: 1.12em; font-weight: 650; }
h4 { font-size: 1em; font-weight: 620; }
code, pre, textarea, input { font-family: var(--mono); font-size: 0.93em; }
code { overflow-wrap: anywhere; }
p:empty { display: none; }
.soft, .lead { color: var(--soft); }
.cut { overflow: hidden; text-overflow: ellipsis; white-space: nowrap; }
.error { color: var(--failed); font-weight: 560; }
.note { color: var(--waiting); font-weight: 560; }
:focus-visible { outline: 3px solid var(--accent); outline-offset: 1px; }

button, select, input, textarea {
  border: 1px solid var(--edge);
  border-radius: 9px;
  background: var(--ground);
  color: inherit;
}
button, select { font: inherit; }
button { min-height: 32px; padding: 3px 12px; font-weight: 560; cursor: pointer; }
button:hover:not(:disabled) { background: var(--sunk); }
button:disabled { border-color: var(--line); color: var(--soft); cursor: default; }
button.danger { color: var(--failed); }
button.primary:not(:disabled) { border-color: var(--accent); color: var(--accent); }
select { min-height: 34px; padding: 3px 6px; }
input, textarea { width: 100%; padding: 6px 9px; line-height: 1.5; }
textarea { display: block; resize: vertical; background: var(--sunk); }
.buttons { display: flex; flex-wrap: wrap; gap: 8px; }

header { display: flex; flex-wrap: wrap; align-items: center; gap: 8px 14px; margin-bottom: 14px; }
header > b { max-width: 16em; font-size: 1.12em; }
.pill { color: var(--waiting); font-weight: 600; }
.pill::before, .dot {
  content: "";
  display: inline-block;
  flex: none;
  width: 8px;
  height: 8px;
  margin-inline-end: 7px;
  border-radius: 50%;
  background: currentcolor;
}
.pill[data-state="connected"] { color: var(--done); }
.pill[data-state="lost"], .pill[data-state="closed"] { color: var(--failed); }
.banner {
  margin-bottom: 14px;
  padding: 8px 12px;
  border-inline-start: 4px solid var(--waiting);
  border-radius: 4px;
  background: var(--sunk);
}

[role="tablist"] { display: flex; margin-inline-start: auto; padding: 3px; gap: 2px; border-radius: 11px; background: var(--sunk); }
[role="tab"] { border-color: transparent; background: none; color: var(--soft); }
[role="tab"][aria-selected="true"] { border-color: var(--line); background: var(--ground); color: var(--ink); }

.tag {
  padding: 0 8px;
  border: 1px solid var(--line);
  border-radius: 99px;
  color: var(--soft);
  font-size: 0.86em;
  font-weight: 560;
  line-height: 1.6;
  white-space: nowrap;
}
.tag.plain { border-color: transparent; background: var(--sunk); }
.tag.leads { border-color: var(--accent); color: var(--accent); }
.tag.failed { border-color: transparent; background: color-mix(in srgb, var(--failed) 14%, var(--ground)); color: var(--failed); }

.view, .side, section, .details { display: grid; grid-template-columns: minmax(0, 1fr); }
.view { gap: 12px; }
.view > button, .side > button, section > button { justify-self: start; }
summary { cursor: pointer; font-weight: 560; }

.facts { display: grid; gap: 3px; }
.facts > div { display: grid; grid-template-columns: 7.5em minmax(0, 1fr); gap: 10px; }
.facts dt { color: var(--soft); }
.facts dd { overflow-wrap: anywhere; white-space: pre-wrap; font-variant-numeric: tabular-nums; }
details > .facts { margin-top: 8px; }

.member { display: flex; align-items: center; gap: 4px 10px; min-height: 40px; border-top: 1px solid var(--line); }
.member:first-child { border-top: 0; }
.member .dot { margin: 0; color: var(--done); }
.member[data-kind="observes"] .dot { color: var(--edge); }
.member[data-kind="away"] .dot { color: var(--failed); }
.tags { display: flex; gap: 6px; margin-inline-start: auto; }

.queues-view { grid-template-columns: 220px minmax(0, 1fr); gap: 12px 26px; align-items: start; }
.queues-view > p { grid-column: 1 / -1; }
.side { gap: 6px; }
.queues { display: grid; gap: 6px; }
.queues button {
  display: grid;
  grid-template-columns: minmax(0, 1fr) auto;
  gap: 0 8px;
  width: 100%;
  padding: 7px 12px;
  border-color: transparent;
  text-align: start;
}
.queues b { grid-column: 1 / -1; }
.queues span { font-weight: 400; }
.queues .tag { align-self: start; }
.queues [aria-current="true"] { border-color: var(--line); background: var(--sunk); }

section { gap: 10px; }
.title h3 { max-width: 100%; }
.title { display: flex; flex-wrap: wrap; align-items: center; gap: 6px 14px; min-height: 34px; }
.title .buttons { margin-inline-start: auto; }
.bar { display: flex; gap: 2px; height: 8px; border-radius: 4px; background: var(--sunk); overflow: hidden; }
.bar i { flex: 0 1 0; min-width: 4px; background: var(--tint); }
[data-state="failed"] { --tint: var(--failed); }
[data-state="running"] { --tint: var(--running); }
[data-state="waiting"], [data-state="delayed"], [data-state="blocked"] { --tint: var(--waiting); }
[data-state="done"] { --tint: var(--done); }
[data-state="cancelled"] { --tint: var(--cancelled); }
.groups { display: flex; flex-wrap: wrap; gap: 6px; }
.groups button { padding-inline: 10px; border-color: transparent; font-weight: 400; }
.groups .dot { color: var(--tint); }
.groups .none { color: var(--soft); }
.groups [aria-pressed="true"] { border-color: var(--edge); background: var(--sunk); }
.groups b { font-weight: 650; font-variant-numeric: tabular-nums; }

.tasks > li, .jobs > li { border-top: 1px solid var(--line); }
.tasks > li:last-child { border-bottom: 1px solid var(--line); }
.task { display: flex; align-items: center; gap: 10px; }
.task .head {
  display: grid;
  grid-template-columns: minmax(0, 4fr) minmax(0, 5fr);
  align-content: center;
  align-items: baseline;
  gap: 0 14px;
  flex: 1;
  min-width: 0;
  min-height: 44px;
  padding: 8px 4px;
  border: 0;
  border-radius: 6px;
  font-weight: 400;
  text-align: start;
}
.line { display: flex; align-items: baseline; gap: 10px; min-width: 0; }
.line b { flex: none; max-width: 60%; font-weight: 620; }
.state { flex: none; color: var(--tint); font-weight: 600; }
.state::before { content: "▸"; display: inline-block; width: 1.1em; color: var(--soft); }
div.head .state::before { visibility: hidden; }
[aria-expanded="true"] .state::before { rotate: 90deg; translate: -0.2em 0; }
.reason { display: -webkit-box; color: var(--soft); overflow: hidden; overflow-wrap: anywhere; -webkit-box-orient: vertical; -webkit-line-clamp: 2; }
.reason:empty { display: none; }
[aria-expanded="true"] .reason { -webkit-line-clamp: none; }
.tasks .note { padding: 0 4px 8px 20px; }
.details { gap: 8px; padding: 2px 4px 14px 20px; }
pre { max-height: 260px; padding: 9px 12px; border-radius: 8px; background: var(--sunk); overflow: auto; overflow-wrap: anywhere; white-space: pre-wrap; }

.nodes-view { grid-template-columns: minmax(0, 5fr) minmax(0, 7fr); gap: 14px 26px; }
.tree { max-height: 440px; min-height: 200px; padding: 6px; border: 1px solid var(--line); border-radius: 9px; background: var(--sunk); overflow: auto; }
.tree > div {
  display: flex;
  align-items: center;
  gap: 7px;
  width: max-content;
  min-width: 100%;
  padding: 2px 8px 2px calc(6px + var(--level) * 16px);
  border-radius: 6px;
  font: 0.95em/1.6 var(--mono);
  white-space: pre;
  cursor: pointer;
}
.tree > div:not([aria-selected="true"]):hover { background: var(--line); }
.tree > [aria-selected="true"] { background: color-mix(in srgb, var(--accent) 20%, var(--ground)); }
.tree > div:focus-visible { outline-offset: -2px; }
.tree .tag { font-family: system-ui, sans-serif; }
.twisty { width: 10px; flex: none; color: var(--soft); }
[aria-expanded="true"] > .twisty { rotate: 90deg; }
.node { align-content: start; }
.child { display: grid; grid-template-columns: 1fr 1fr auto auto; align-items: end; gap: 8px; padding-top: 12px; border-top: 1px solid var(--line); }
.child h4 { grid-column: 1 / -1; }
.child label { color: var(--soft); }
.child select { display: block; width: 100%; color: var(--ink); }

.notices li { display: grid; grid-template-columns: 6.5em 9em minmax(0, 1fr); gap: 0 12px; padding: 7px 0; border-top: 1px solid var(--line); }
.notices li:first-child { border-top: 0; }
.notices time { color: var(--soft); font-variant-numeric: tabular-nums; }
.notices b { font-weight: 600; }
.notices [data-kind="notice"] b { color: var(--waiting); }
.notices [data-kind="over"] { color: var(--soft); text-decoration: line-through; }
.notices span { overflow-wrap: anywhere; }

@container (max-width: 680px) {
  [role="tablist"] { width: 100%; }
  [role="tab"] { flex: 1 1 auto; padding-inline: 4px; }
  button, select, .tree > div { min-height: 42px; }
  .groups button, .queues button { min-height: 38px; }
  .queues-view, .nodes-view { grid-template-columns: minmax(0, 1fr); }
  .queues { display: flex; overflow-x: auto; }
  .queues li { flex: 0 0 auto; max-width: 16em; }
  .queues button { border-color: var(--line); }
  .tree { max-height: 300px; }
  .child { grid-template-columns: 1fr 1fr; }
  .notices li { grid-template-columns: auto 1fr; }
  .notices span { grid-column: 1 / -1; }
  .task .head { grid-template-columns: minmax(0, 1fr); }
  .reason { padding-inline-start: 1.1em; }
  .line { flex-wrap: wrap; gap: 0 10px; padding-inline-start: 1.1em; }
  .state::before { margin-inline-start: -1.1em; }
  .line > * { max-width: 100%; }
  .groups { gap: 4px; }
  .groups button { padding-inline: 8px; }
  .member { flex-wrap: wrap; padding: 6px 0; }
}
`
