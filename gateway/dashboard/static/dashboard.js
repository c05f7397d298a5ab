// Keeps the page up to date, and adds keys, the choice of light or dark, and buttons that copy. Pages work without it.
"use strict";

const root = document.documentElement;
if (localStorage.theme) root.dataset.theme = localStorage.theme;

// Make the children of `old` like those of `fresh`. Elements stay where they can, and with them focus, selection and what
// was typed. Those with an id are found by it. What is in an element with `data-keep` belongs to another script.
function morph(old, fresh) {
  const byId = new Map([...old.children].filter((each) => each.id).map((each) => [each.id, each]));
  const wanted = new Set([...fresh.children].map((each) => each.id));
  for (const [id, each] of byId) if (!wanted.has(id)) each.remove();
  let next = old.firstChild;
  for (const node of [...fresh.childNodes]) {
    const match = node.id ? byId.get(node.id) : next && !next.id ? next : null;
    if (!match || match.nodeName !== node.nodeName) {
      old.insertBefore(node, next);
      continue;
    }
    // What stands before it goes, and comes again if it is needed: moving the match would take the focus from it.
    while (next !== match) {
      const skipped = next;
      next = next.nextSibling;
      byId.delete(skipped.id);
      skipped.remove();
    }
    byId.delete(match.id);
    next = match.nextSibling;
    update(match, node);
  }
  while (next) {
    const rest = next;
    next = next.nextSibling;
    rest.remove();
  }
}

function update(old, fresh) {
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }
  if (old.isEqualNode(fresh) || (old.hasAttribute("data-keep") && fresh.hasAttribute("data-keep"))) return;
  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    if (name === "open") continue; // of <details>: the reader's choice
    const value = fresh.getAttribute(name);
    if (value === null) old.removeAttribute(name);
    else if (value !== old.getAttribute(name)) old.setAttribute(name, value);
  }
  morph(old, fresh);
}

const parse = (html) => new DOMParser().parseFromString(html, "text/html");
const RETRY_MS = 2000;

// Pass the events at an address to the handlers with their names. Returns what ends that; otherwise `lost` is called.
function listen(address, handlers, lost) {
  const target = new URL(address, document.baseURI);
  target.hash = "";
  const socket = new WebSocket(target.href.replace(/^http/, "ws"));
  socket.onmessage = (message) => {
    const [name, data] = JSON.parse(message.data);
    handlers[name](data);
  };
  socket.onclose = lost;
  return () => {
    socket.onmessage = socket.onclose = null;
    socket.close();
  };
}

let hangUp = null;
let retry = 0;

function showStopped() {
  const banner = document.createElement("div");
  banner.className = "banner";
  banner.textContent = "The dashboard does not answer, so this page is outdated. If covey dashboard has ended, start it again and open its new URL.";
  document.getElementById("connection").replaceChildren(banner);
}

function showPage(html) {
  const page = parse(html);
  const scripts = (of) => [...of.scripts].map((each) => each.getAttribute("src"));
  if (scripts(page).some((each) => !scripts(document).includes(each))) return location.reload(); // after an error
  document.title = page.title;
  for (const id of ["main", "troubles", "cluster-name"]) morph(document.getElementById(id), page.getElementById(id));
}

function showConnection(html) {
  const isRefused = () => document.querySelector("[data-refused]") !== null;
  const before = isRefused();
  morph(document.getElementById("connection"), parse(html).body);
  if (isRefused() !== before) location.reload(); // plans and lines of logs must go too
}

function stopFollowing() {
  hangUp?.();
  clearTimeout(retry);
}

// A tab that nobody sees costs the cluster nothing.
function follow() {
  stopFollowing();
  if (document.hidden || !document.body?.hasAttribute("data-live")) return;
  hangUp = listen(location.href, { page: showPage, connection: showConnection }, () => {
    showStopped();
    retry = setTimeout(follow, RETRY_MS);
  });
}

document.addEventListener("visibilitychange", follow);
addEventListener("pageshow", follow);
addEventListener("pagehide", stopFollowing);
addEventListener("DOMContentLoaded", () => {
  const menu = document.querySelector(".side nav"); // on a phone it is one row
  const current = menu.querySelector("[aria-current]");
  if (current) menu.scrollLeft = current.offsetLeft - (menu.clientWidth - current.clientWidth) / 2;
});

// The plan follows the number that is typed. Until it is there, the old one cannot be confirmed.
let typing = 0;
document.addEventListener("input", ({ target }) => {
  if (target.id !== "replicas") return;
  document.getElementById("confirm")?.setAttribute("disabled", "");
  clearTimeout(typing);
  if (!target.validity.valid) return;
  const own = (typing = setTimeout(async () => {
    const address = `${target.form.action}?replicas=${target.valueAsNumber}`;
    const html = await fetch(address).then((response) => response.text(), showStopped);
    if (own !== typing || !html || !target.validity.valid) return;
    history.replaceState(null, "", address);
    showPage(html);
  }, 300));
});

document.addEventListener("click", async (event) => {
  const button = event.target.closest("button");
  if (button?.id === "theme") {
    const dark = getComputedStyle(root).colorScheme === "dark";
    localStorage.theme = root.dataset.theme = dark ? "light" : "dark";
  } else if (button?.hasAttribute("data-copy")) {
    await navigator.clipboard.writeText(button.previousElementSibling.textContent);
    button.textContent = "Copied";
  }
});

let lastKey = "";
document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest("input, select, textarea")) return;
  const search = document.querySelector("input[type=search]");
  if (event.key === "/" && search) {
    event.preventDefault();
    search.select();
  } else if (lastKey === "g") {
    document.querySelector(`[data-key="${CSS.escape(event.key)}"]`)?.click();
  }
  lastKey = event.key;
});
