// Optional enhancements: local times, live updates, confirmations and a shortcut for the search field.
// Every page works without this file.
"use strict";

// Converts each time of the form "2026-07-01 02:30:00 UTC" to the browser's time zone. Commands and
// output stay as they are.
function localize(root) {
  const texts = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const node = texts.currentNode;
    if (!node.nodeValue.includes(" UTC") || node.parentElement.closest("pre, code, h1, .name > a")) continue;
    node.nodeValue = node.nodeValue.replace(/(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d) UTC/g, (text, day, clock) => {
      const [time, now] = [new Date(`${day}T${clock}Z`), new Date()];
      if (isNaN(time)) return text;
      const year = time.getFullYear() === now.getFullYear() ? undefined : "numeric";
      const date = time.toLocaleDateString("en-GB", { day: "numeric", month: "short", year });
      return time.toLocaleTimeString("en-GB") + (time.toDateString() === now.toDateString() ? "" : ` ${date}`);
    });
  }
}

// Makes `node` equal to `fresh` with as few changes as possible, which keeps the scroll positions,
// the focus and the selection. Filters keep what the user has typed.
function update(node, fresh) {
  if (node.isEqualNode(fresh)) return;
  if (node.nodeName !== fresh.nodeName) return node.replaceWith(fresh.cloneNode(true));
  if (node.nodeType !== Node.ELEMENT_NODE) return void (node.nodeValue = fresh.nodeValue);
  if (node.matches("form.filter") && fresh.matches("form.filter")) return;
  // A button must not turn into another one under the pointer or the keyboard focus.
  if (node.matches("form")) return node.replaceWith(fresh.cloneNode(true));
  for (const name of node.getAttributeNames()) {
    if (!fresh.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  const children = [...node.childNodes];
  fresh.childNodes.forEach((child, index) => {
    if (index < children.length) update(children[index], child);
    else node.append(child.cloneNode(true));
  });
  children.slice(fresh.childNodes.length).forEach((child) => child.remove());
}

// Whether an update would move something that the user is about to click or copy.
function isUserBusy() {
  return !getSelection().isCollapsed || document.querySelector("form[method=post]:hover") !== null;
}

async function refresh() {
  const offline = document.getElementById("offline");
  try {
    const response = await fetch(location.href, { signal: AbortSignal.timeout(15000) });
    const fresh = new DOMParser().parseFromString(await response.text(), "text/html");
    offline.hidden = fresh.getElementById("page") !== null;
    if (!offline.hidden || isUserBusy()) return;
    document.title = fresh.title;
    localize(fresh.body);
    for (const region of document.querySelectorAll("[data-live]")) {
      update(region, fresh.getElementById(region.id));
    }
  } catch {
    offline.hidden = false;
  }
}

async function poll(seconds) {
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, seconds * 1000));
    if (!document.hidden) await refresh();
  }
}

document.addEventListener("submit", (event) => {
  const question = event.target.dataset.confirm;
  if (question && !confirm(question)) event.preventDefault();
});

document.addEventListener("change", (event) => {
  if (event.target.matches("form.filter select")) event.target.form.requestSubmit();
});

document.addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target.matches("input, select")) return;
  event.preventDefault();
  document.querySelector("input[type=search]").focus();
});

// The result of an action is shown once, and not again after a reload.
const address = new URL(location.href);
if (address.searchParams.has("notice") || address.searchParams.has("error")) {
  address.searchParams.delete("notice");
  address.searchParams.delete("error");
  history.replaceState(null, "", address);
}

localize(document.body);

const refreshSeconds = Number(document.body.dataset.refresh);
if (refreshSeconds > 0) {
  document.documentElement.classList.add("polling");
  poll(refreshSeconds);
}
