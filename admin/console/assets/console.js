// The server renders every page. This script only refreshes them in place, and handles keys and the theme.
// It never builds markup from data.
// @ts-nocheck
"use strict";

const refreshMillis = 5000;
const root = document.documentElement;
const $ = (selector, within = document) => within.querySelector(selector);

try {
  if (localStorage.theme) root.dataset.theme = localStorage.theme;
} catch { /* storage is disabled */ }

function switchTheme() {
  const dark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  root.dataset.theme = dark ? "light" : "dark";
  try { localStorage.theme = root.dataset.theme; } catch { /* storage is disabled */ }
}

// The broker asks for fewer refreshes while one of its disks is busy.
let refreshFactor = 1;

// load returns a page, or null if the broker does not respond. A poll does not keep the session alive.
async function load(address, poll) {
  let page = null;
  try {
    const response = await fetch(address, { headers: poll ? { "Ringlog-Poll": "1" } : {}, signal: AbortSignal.timeout(15000) });
    if (response.redirected) location.reload(); // the session has ended
    refreshFactor = Number(response.headers.get("Ringlog-Refresh-Factor")) || 1;
    page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (!$(".side", page)) page = null;
  } catch { /* reported below */ }
  showContact(page !== null);
  return page;
}

let lastContact = new Date();

// Without contact, the style sheet withdraws every verdict that all is well.
function showContact(responded) {
  if (responded) lastContact = new Date();
  $("#stale time").textContent = lastContact.toISOString().slice(0, 19).replace("T", " ") + " UTC";
  $("#stale").hidden = responded;
}

// morph makes a node equal to another, and keeps focus, selection, scroll positions, open sections and what is being typed.
function morph(node, next) {
  if (node.nodeName !== next.nodeName) return node.replaceWith(next);
  if (node.nodeType !== Node.ELEMENT_NODE) {
    if (node.nodeValue !== next.nodeValue) node.nodeValue = next.nodeValue;
    return;
  }
  if (node.matches("[data-keep]") && next.matches("[data-keep]") || node.matches(".frame:hover :is(.cursor, output)")) return;
  for (const name of new Set([...node.getAttributeNames(), ...next.getAttributeNames()])) {
    const value = next.getAttribute(name);
    if (name === "open" || value === node.getAttribute(name)) continue;
    if (value === null) node.removeAttribute(name); else node.setAttribute(name, value);
  }
  const old = [...node.childNodes], fresh = [...next.childNodes];
  fresh.forEach((child, i) => i < old.length ? morph(old[i], child) : node.append(child));
  old.slice(fresh.length).forEach(child => child.remove());
}

let latestRefresh = 0;

async function refresh(poll) {
  const ticket = ++latestRefresh, page = await load(location.href, poll);
  if (!page || ticket !== latestRefresh) return;
  morph($("main"), $("main", page));
  if ($("#json") && $("#json", page)) morph($("#json"), $("#json", page));
}

// repeat runs a task after each pause, unless the tab is hidden.
function repeat(task, millis) {
  setTimeout(async () => {
    try {
      if (!document.hidden) await task();
    } finally {
      repeat(task, millis);
    }
  }, millis * refreshFactor);
}

// addressOf is where a form leads, without its empty fields.
function addressOf(form) {
  const address = new URL(form.action);
  address.search = new URLSearchParams([...new FormData(form)].filter(([, value]) => value !== ""));
  return address;
}

// The broker takes a blank around such a field for a plus that was not escaped, so a stray one must not be sent.
addEventListener("formdata", ({ target, formData }) => {
  for (const field of target.querySelectorAll("input[data-trim]")) formData.set(field.name, field.value.trim());
});

let typing;

addEventListener("input", ({ target }) => {
  if (!target.form?.matches("[data-instant]")) return;
  history.replaceState(null, "", addressOf(target.form));
  latestRefresh++;
  clearTimeout(typing);
  typing = setTimeout(refresh, 200, false);
});

addEventListener("submit", event => {
  if (event.target.method !== "get") return;
  event.preventDefault();
  location.assign(addressOf(event.target));
});

// A plot shows the values of the instant under the pointer.
function point(event) {
  const frame = event.target.closest?.(".frame");
  if (!frame) return;
  const svg = $("svg", frame), box = svg.getBoundingClientRect(), x = 1000 * (event.clientX - box.left) / box.width;
  const [at, text] = svg.dataset.readout.trimEnd().split("\n").map(line => line.split("\t"))
    .reduce((best, other) => Math.abs(other[0] - x) < Math.abs(best[0] - x) ? other : best);
  const inside = event.type === "pointermove";
  $(".cursor", svg).setAttribute("d", inside ? `M${at} 0V100` : "");
  $("output", frame).textContent = inside ? text : "";
}

addEventListener("pointermove", point);
addEventListener("pointerout", point);

let previousKey = "";

addEventListener("keydown", event => {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target.matches?.("input, textarea, select")) {
    if (event.key === "Escape") event.target.blur();
    return;
  }
  const link = previousKey === "g" ? [...document.querySelectorAll("[data-key]")].find(a => a.dataset.key === event.key)
    : { "[": $("a[rel=prev]"), "]": $("a[rel=next]") }[event.key];
  previousKey = event.key;
  link?.click();
  if (event.key === "/" && $("input[type=search]")) {
    event.preventDefault();
    $("input[type=search]").focus();
  }
});

addEventListener("DOMContentLoaded", () => {
  $("#theme")?.addEventListener("click", switchTheme);
  const address = new URL(location.href);
  if (address.searchParams.has("done")) { // a confirmation does not belong in a shared link
    address.searchParams.delete("done");
    address.searchParams.delete("change");
    address.searchParams.delete("created");
    history.replaceState(null, "", address);
  }
  if ($("main[data-live]")) {
    repeat(() => refresh(true), refreshMillis);
    document.addEventListener("visibilitychange", () => document.hidden || refresh(true));
  }
});
