// Follows a log. Lines only ever become text nodes, and the page keeps a bounded number of them.
"use strict";

(() => {
  const WARNINGS = 20; // they stay in sight when their lines have gone
  const panel = document.getElementById("log");
  const list = document.getElementById("log-lines");
  const state = document.getElementById("log-state");
  const pause = document.getElementById("log-pause");
  const most = Number(panel.dataset.lines);
  const words = (new URLSearchParams(location.search).get("q") ?? "").split(/\s+/).filter(Boolean);
  const sought = words.length && new RegExp(`(${words.map((word) => word.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")).join("|")})`, "i");

  let hangUp = null;
  let retry = 0;
  let waiting = []; // rows that came during a pause
  let paused = false;
  let shownTop = 0; // how far the list was scrolled when lines were last added
  let scrolledAway = false; // the pause ends when the reader scrolls to the end again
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
    const doing = ended && !waiting.length ? "The log has ended" : paused ? "Paused" : "Following";
    state.textContent = trouble || `${doing}: ${lines}. ${reach} Times are UTC.`;
    pause.hidden = ended && !paused;
    pause.textContent = paused ? "Follow" : "Pause";
  }

  // Old lines are dropped while new ones come, so whoever scrolls up to read them pauses the log.
  function noteScrolling() {
    const atEnd = list.scrollHeight - list.scrollTop - list.clientHeight < 8;
    if (!paused && !atEnd && list.scrollTop < shownTop) setPaused(true, true);
    else if (scrolledAway && atEnd) setPaused(false);
  }

  function setPaused(wanted, byScrolling = false) {
    [paused, scrolledAway, shownTop] = [wanted, byScrolling, 0];
    add([]);
    tell();
  }

  function add(rows) {
    if (rows.length) noteScrolling(); // its event may not have come yet
    waiting.push(...rows);
    dropped ||= waiting.splice(0, Math.max(0, waiting.length - most)).length > 0;
    if (paused) return;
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
    list.scrollTop = list.scrollHeight;
    shownTop = list.scrollTop;
    tell();
  }

  function stop() {
    hangUp?.();
    clearTimeout(retry);
  }

  function fail(why) {
    stop();
    trouble = `No more lines for now: ${why}`;
    retry = setTimeout(follow, RETRY_MS);
    tell();
  }

  // As in dashboard.js, a tab that nobody sees costs nothing.
  function follow() {
    stop();
    if (document.hidden || ended) return;
    const handlers = {
      begin(text) {
        [reach, trouble, waiting, outdated, dropped] = [text, "", [], true, false];
        tell();
      },
      reach(text) {
        reach = text;
        tell();
      },
      lines: (lines) => add(lines.map(row)),
      warnings: (texts) => add(texts.map(warning)),
      end(error) {
        if (error) return fail(error);
        stop();
        ended = true;
        tell();
      },
    };
    hangUp = listen(panel.dataset.source, handlers, () => fail("the dashboard does not answer"));
  }

  pause.addEventListener("click", () => setPaused(!paused));
  list.addEventListener("scroll", noteScrolling);
  state.textContent = "Connecting…";
  document.addEventListener("visibilitychange", follow);
  addEventListener("pageshow", follow);
  addEventListener("pagehide", stop);
})();
