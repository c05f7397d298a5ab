// Follows a log. Lines only ever become text nodes, and the page keeps a bounded number of them.
"use strict";

(() => {
  const RETRY_MS = 2000;
  const WARNINGS = 20; // they stay in sight when their lines have gone
  const panel = document.getElementById("log");
  const list = document.getElementById("log-lines");
  const state = document.getElementById("log-state");
  const pause = document.getElementById("log-pause");
  const most = Number(panel.dataset.lines);
  const words = (new URLSearchParams(location.search).get("q") ?? "").split(/\s+/).filter(Boolean);
  const sought = words.length && new RegExp(`(${words.map((word) => word.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")).join("|")})`, "i");

  let source = null;
  let retry = 0;
  let waiting = []; // rows that came during a pause
  let paused = false;
  let outdated = false; // a new stream sends the old lines again
  let ended = false;
  let dropped = false;
  let reach = "";
  let trouble = "";

  function element(name, className, ...children) {
    const made = document.createElement(name);
    made.className = className;
    made.append(...children);
    return made;
  }

  function row(line) {
    const isOfToday = line.at.startsWith(new Date().toISOString().slice(0, 10));
    const time = element("time", "", line.at.slice(isOfToday ? 11 : 0, 23).replace("T", " "));
    time.title = line.at;
    const task = element("a", `c${line.colour}`, line.task);
    task.href = line.link;
    task.title = line.where;
    task.tabIndex = -1;
    const parts = sought ? line.text.split(sought) : [line.text];
    const text = element("span", "", ...parts.map((part, at) => (at % 2 ? element("mark", "", part) : part)));
    return element("div", line.stderr ? "stderr" : "", time, task, text);
  }

  function warning(text) {
    return element("div", "warning", element("span", "", `Warning at ${new Date().toISOString().slice(11, 19)}: ${text}`));
  }

  function tell() {
    const count = list.querySelectorAll("time").length;
    const lines = `${dropped ? "the last " : ""}${count.toLocaleString("en")} ${sought ? "matching " : ""}line${count === 1 ? "" : "s"}`;
    const doing = ended ? "The log has ended" : paused ? "Paused" : "Following";
    state.textContent = trouble || `${doing}: ${lines}. ${reach} Times are UTC.`;
    pause.hidden = ended && !paused;
    pause.textContent = paused ? "Follow" : "Pause";
  }

  function add(rows) {
    waiting.push(...rows);
    dropped ||= waiting.splice(0, Math.max(0, waiting.length - most)).length > 0;
    if (paused) return;
    const atEnd = list.scrollHeight - list.scrollTop - list.clientHeight < 40;
    if (outdated && waiting.length) {
      list.replaceChildren();
      outdated = false;
    }
    list.append(...waiting.splice(0));
    for (const [kind, kept] of [["div:not(.warning)", most], [".warning", WARNINGS]]) {
      const surplus = [...list.querySelectorAll(kind)].slice(0, -kept);
      surplus.forEach((each) => each.remove());
      dropped ||= kept === most && surplus.length > 0;
    }
    if (atEnd) list.scrollTop = list.scrollHeight;
    tell();
  }

  function stop() {
    source?.close();
    clearTimeout(retry);
  }

  function fail(why) {
    stop();
    trouble = `No more lines for now: ${why}`;
    retry = setTimeout(follow, RETRY_MS);
    tell();
  }

  // As in dashboard.js, a tab that nobody sees gives its connection back.
  function follow() {
    stop();
    if (document.hidden || ended) return;
    source = new EventSource(panel.dataset.source);
    const on = (name, take) => source.addEventListener(name, (event) => take(JSON.parse(event.data)));
    on("begin", (text) => {
      [reach, trouble, waiting, outdated, dropped] = [text, "", [], true, false];
      tell();
    });
    on("lines", (lines) => add(lines.map(row)));
    on("warnings", (texts) => add(texts.map(warning)));
    on("end", (error) => {
      if (error) return fail(error);
      stop();
      ended = true;
      tell();
    });
    source.addEventListener("error", () => fail("the dashboard does not answer"));
  }

  pause.addEventListener("click", () => {
    paused = !paused;
    if (!paused) list.scrollTop = list.scrollHeight;
    add([]);
    tell();
  });
  state.textContent = "Connecting…";
  document.addEventListener("visibilitychange", follow);
  addEventListener("pageshow", follow);
  addEventListener("pagehide", stop);
})();
