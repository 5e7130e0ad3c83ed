"use strict";
// Without this script all parts are visible, one after the other, and links work.
const tools = document.querySelector(".tools");

function show() {
  const { view, filter, urgent } = tools.elements;
  const wanted = filter.value.trim().toLowerCase();
  const has = (part) => part.textContent.replaceAll("\u00a0", " ").toLowerCase().includes(wanted);
  for (const part of document.querySelectorAll("[data-view]")) part.hidden = part.dataset.view !== view.value;
  let shown = 0, all = 0;
  for (const row of document.querySelectorAll("[data-view]:not([hidden]) [data-kind], table [data-kind]")) {
    const entries = [...row.querySelectorAll(".entry")];
    const whole = has(row.querySelector("summary") || row);
    for (const entry of entries) entry.hidden = !whole && !has(entry);
    const fits = whole || entries.some((entry) => !entry.hidden);
    row.hidden = !fits || (urgent.checked && ["ok", "skipped"].includes(row.dataset.kind));
    shown += !row.hidden;
    all += 1;
  }
  tools.elements.count.value = shown === all ? "" : `${shown} of ${all} rows`;
}

function follow() {
  const target = document.getElementById(decodeURIComponent(location.hash.slice(1)));
  if (!target) return;
  const part = target.closest("[data-view]");
  if (part && tools) {
    tools.elements.view.value = part.dataset.view;
    tools.elements.filter.value = "";
    tools.elements.urgent.checked = false;
    show();
  }
  for (let one = target; one; one = one.parentElement) if (one.tagName === "DETAILS") one.open = true;
  (target.querySelector("summary") || target).focus({ preventScroll: true });
  target.scrollIntoView();
}

if (tools) {
  tools.hidden = false;
  tools.addEventListener("input", show);
  tools.addEventListener("submit", (event) => event.preventDefault());
  show();
}
addEventListener("hashchange", follow);
follow();

// Rows cannot be opened on paper. A row without changes or failures stays one line.
const opened = [];
addEventListener("beforeprint", () => {
  for (const part of document.querySelectorAll("details:not([open])")) {
    const row = part.closest("[data-kind]");
    if (row && ["ok", "skipped", "not-reached"].includes(row.dataset.kind)) continue;
    part.open = true;
    opened.push(part);
  }
});
addEventListener("afterprint", () => { for (const part of opened.splice(0)) part.open = false; });
