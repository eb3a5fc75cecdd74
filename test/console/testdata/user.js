// Runs before the console in every tab of the tests. Each step finds its control by the name that a user sees and acts
// in the same task, so a refresh cannot move the control in between. A step returns false if it cannot be done yet.
window.user = {
  // The items of a closed menu are found too.
  control(name, selector = "a, button, label, input") {
    const scope = document.querySelector("dialog[open]") ?? document;
    const nameOf = (element) => element.ariaLabel ?? element.innerText.trim().split("\n")[0];
    const offered = (element) => (element.closest(".menu") ?? element).checkVisibility();
    return [...scope.querySelectorAll(selector)].find((element) => offered(element) && nameOf(element) === name);
  },

  click(name) {
    const element = this.control(name);
    if (!element || element.disabled) return false;
    if (!element.checkVisibility()) {
      this.click(element.closest("[role=menu]").ariaLabel);
      return false;
    }
    element.scrollIntoView({ block: "center" });
    const { x, y, width, height } = element.getClientRects()[0];
    if (!element.contains(document.elementFromPoint(x + width / 2, y + height / 2))) return false;
    element.click();
    return true;
  },

  // The second click comes before the page can disable the button.
  doubleClick(name) {
    return this.click(name) && this.click(name);
  },

  fill(label, value) {
    const element = this.control(label, "label, input, select");
    if (!element) return false;
    const input = element.control ?? element;
    input.value = value;
    return input.dispatchEvent(new Event(input.matches("select") ? "change" : "input", { bubbles: true }));
  },

  // A select has exactly these values, of which one is chosen.
  offers(label, chosen, ...values) {
    const element = this.control(label, "label, select");
    const select = element?.control ?? element;
    return select?.value === chosen && String([...select.options].map(({ value }) => value)) === String(values);
  },

  // The browser keeps the field's form from being submitted, and shows this message.
  refuses(label, message) {
    return this.control(label, "label")?.control.validationMessage === message;
  },

  open(path) {
    history.pushState(null, "", `#/${path}`);
    return dispatchEvent(new HashChangeEvent("hashchange"));
  },

  sees: (...texts) => texts.every((text) => document.body?.innerText.includes(text)),
  // Unlike sees, it is false while the page is hidden.
  shows: (...texts) => Boolean(document.body?.checkVisibility()) && user.sees(...texts),
  // The rows of a summary above the list are not counted.
  rows: (count) => document.querySelectorAll("main tbody tr:not(.summary *)").length === Number(count),

  // The page's header has exactly these buttons outside its menu.
  leadsWith(...names) {
    const shown = [...document.querySelectorAll(".page-header .button")].map((button) => button.innerText.trim());
    return this.refresh() && String(shown) === String(names);
  },

  seesSoon(...texts) {
    return this.refresh() && this.sees(...texts);
  },

  seesRow(...texts) {
    const has = (row) => texts.every((text) => row.innerText.includes(text));
    return this.refresh() && [...document.querySelectorAll("main tbody tr")].some(has);
  },

  // Spares a test the wait for the page's next refresh.
  refresh() {
    if (performance.now() - (this.refreshed ?? 0) < 300) return true;
    this.refreshed = performance.now();
    return document.dispatchEvent(new Event("visibilitychange"));
  },

  // Runs axe-core, and then sets user.findings.
  audit(options) {
    this.findings = undefined;
    const lines = ({ id, nodes }) => nodes.slice(0, 3).map((node) => `${id}: ${node.html.slice(0, 120)}: ${node.failureSummary}`);
    axe.run(options).then(
      ({ violations }) => (this.findings = violations.flatMap(lines).join("\n")),
      (error) => (this.findings = String(error)),
    );
    return true;
  },

  isKnownAs(name) {
    const request = new XMLHttpRequest();
    request.open("GET", "v1/caller", false);
    request.setRequestHeader("Authorization", `Bearer ${sessionStorage.getItem("sealane.key")}`);
    request.send();
    return JSON.parse(request.responseText).name === name;
  },

  // Presses a button, whose first write is "refused", is "cut" off before it is sent, or has its response "lost".
  clickInVain(name, mishap) {
    this.mishap = mishap;
    if (this.click(name)) return true;
    this.mishap = undefined;
    return false;
  },

  // From now on, also after a reload, requests whose URL contains a text get this status and these fields. With the
  // status 200, the fields are added to the real response. An empty text ends that.
  tamper(text, status, fields) {
    sessionStorage.tampering = JSON.stringify({ text, status: Number(status), fields: JSON.parse(fields) });
    return true;
  },

  isDisabled(name) {
    return this.control(name)?.disabled;
  },

  // From the next load on, user.took is the time at which a frame with this text was drawn.
  timeUntil(text) {
    sessionStorage.awaited = text;
    return true;
  },

  began: 0,
  timeLink(path) {
    this.began = performance.now();
    this.took = undefined;
    return this.open(path);
  },
};

const realFetch = fetch;
user.asked = new Set();
user.waiting = 0;
window.fetch = async (url, options) => {
  const { text, status, fields } = JSON.parse(sessionStorage.tampering ?? "{}");
  user.asked.add(String(url));
  user.waiting++;
  try {
    const mishap = options.method !== "GET" && user.mishap;
    if (mishap) user.mishap = undefined;
    if (mishap === "refused") return Response.json({ code: 9, message: "It was refused" }, { status: 400 });
    if (mishap === "lost") await realFetch(url, options);
    if (mishap) throw new TypeError("connection lost");
    if (!text || !String(url).includes(text)) return await realFetch(url, options);
    const real = status === 200 && (await (await realFetch(url, options)).json());
    return Response.json({ ...real, ...fields }, { status });
  } finally {
    // The page needs a moment to draw the response, and to ask for what depends on it.
    setTimeout(() => user.waiting--, 100);
  }
};

// A test that lets fake time pass moves the page's clock with it.
const realNow = Date.now;
Date.now = () => realNow() + Number(sessionStorage.ahead ?? 0);

function problem(text) {
  sessionStorage.problems = `${sessionStorage.problems ?? ""}\n${text}`;
}

addEventListener("error", (event) => problem(event.message));
addEventListener("unhandledrejection", (event) => problem(event.reason));
addEventListener("securitypolicyviolation", (event) => problem(`violated ${event.violatedDirective}`));

// Once a test has set localStorage.forbidden, no frame of any page may show that text.
function checkForbidden() {
  const { forbidden } = localStorage;
  if (forbidden && document.body?.checkVisibility() && user.sees(forbidden)) problem(`${location.href} shows ${forbidden}`);
}

// sessionStorage.restored lists the paths of the pages that came from the back/forward cache.
addEventListener("pageshow", ({ persisted }) => {
  if (!persisted) return;
  sessionStorage.restored = `${sessionStorage.restored ?? ""}[${location.pathname}]`;
  checkForbidden();
  requestAnimationFrame(checkForbidden);
});

new MutationObserver(() => {
  checkForbidden();
  if (document.getElementById("injected")) problem("markup became an element");
  if (sessionStorage.awaited && document.querySelector("main")?.textContent.includes(sessionStorage.awaited)) {
    const { began } = user;
    const drawn = () => began === user.began && (user.took ??= performance.now() - began);
    requestAnimationFrame(() => setTimeout(drawn));
  }
}).observe(document, { childList: true, subtree: true });
