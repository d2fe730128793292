// Keeps the page as new as the cluster, and says so when it cannot. The server sends the parts
// that changed as HTML, and a beat each second. All texts are in frame/base.html.

const SILENCE_MS = 3000;
const PATIENCE_MS = 10000; // a silent stream may only be in the middle of a large message
const RETRY_MS = 1000;
const LEAVE_AFTER_MS = 1500; // lets a server that only hesitated answer first
const AHEAD_S = 5; // a time further ahead comes from a wrong clock, and is shown as it is
const UNITS = [["day", 86400], ["hour", 3600], ["minute", 60], ["second", 1]];

const page = document.body.dataset;
const language = document.documentElement.lang;
const relative = new Intl.RelativeTimeFormat(language, { style: "short" });
const byId = (id) => document.getElementById(id);
const ask = (address) => fetch(address, { headers: keyHeader(address), signal: AbortSignal.timeout(SILENCE_MS) });

let stream, attempt, timer, isSearching, wasLive;
let wall = Number(page.wall); // the server's clock: the browser's may be wrong

async function connect() {
  disconnect();
  let leastDelay = Infinity;
  timer = setTimeout(lose, SILENCE_MS, PATIENCE_MS);
  const mine = (attempt = withKey(page.stream));
  const address = await mine;
  if (attempt !== mine) return;
  stream = new EventSource(address);
  stream.onerror = () => {
    if (stream.readyState === EventSource.CLOSED) checkSession(); // the server refused it
    startOver();
  };
  stream.addEventListener("parts", (event) => show(JSON.parse(event.data)));
  stream.addEventListener("ended", end);
  stream.addEventListener("beat", (event) => {
    const beat = JSON.parse(event.data);
    // On a slow line beats keep coming, but each is older than the one before.
    const delay = performance.now() - beat.ms;
    leastDelay = Math.min(leastDelay, delay);
    if (delay - leastDelay > SILENCE_MS) return startOver();
    clearTimeout(timer);
    timer = setTimeout(lose, SILENCE_MS, PATIENCE_MS);
    wall = beat.wall;
    wasLive ||= !beat.stale;
    page.link = beat.stale ? "stale" : "live";
    showAges();
    if (beat.stale) findOtherServer();
  });
}

function disconnect() {
  attempt = null;
  stream?.close();
  clearTimeout(timer);
}

function end() {
  disconnect();
  page.link = "ended";
}

async function checkSession() {
  const answer = await ask("/verdict").catch(() => null);
  if (answer?.redirected || answer?.status === 401) end();
}

function startOver() {
  disconnect();
  lose(RETRY_MS);
}

function lose(reconnectMs) {
  if (page.link !== "lost") {
    const time = new Date(wall * 1000).toISOString().slice(0, 19).replace("T", " ");
    byId("lost").textContent = byId("lost").dataset.text.replace("{time}", `${time} UTC`);
    page.link = "lost";
  }
  timer = setTimeout(connect, reconnectMs);
  findOtherServer();
}

function show(parts) {
  for (const [id, html] of Object.entries(parts)) {
    Idiomorph.morph(byId(id), html, {
      morphStyle: "innerHTML",
      callbacks: {
        // What the reader has opened or focused stays so.
        beforeAttributeUpdated: (name) => name !== "open" && name !== "tabindex",
        // An element with data-own fetches its content itself.
        beforeNodeMorphed: (node, next) => !(node.dataset && "own" in node.dataset && node.id === next.id),
      },
    });
    for (const own of byId(id).querySelectorAll("[data-own]")) htmx.process(own);
  }
  showAges();
}

function showAges() {
  for (const time of document.querySelectorAll("time[data-age]")) {
    const age = wall - Date.parse(time.dateTime) / 1000;
    if (age < -AHEAD_S) continue;
    const seconds = Math.max(0, age);
    const [unit, size] = UNITS.find(([, size]) => seconds >= size) ?? UNITS.at(-1);
    const count = Math.floor(seconds / size);
    const text = time.dataset.age === "length"
      ? count.toLocaleString(language, { style: "unit", unit })
      : relative.format(-count, unit);
    if (time.textContent !== text) time.textContent = text;
  }
}

async function hasQuorum(address) {
  return (await (await ask(`${address}/login/ready`)).json()).live;
}

// Prefers a server that has a quorum. One without is still better than one that is silent.
async function bestOf(addresses) {
  let answering = null;
  const tries = addresses.map(async (address) => {
    if (await hasQuorum(address)) return address;
    answering = address;
    throw new Error("no quorum");
  });
  return Promise.any(tries).catch(() => (page.link === "lost" ? answering : null));
}

async function findOtherServer() {
  if (isSearching) return;
  isSearching = true;
  let isOwnWell = false; // then the line is slow, and would be to any other server too
  hasQuorum("").then((is) => (isOwnWell = is), () => {});
  await new Promise((resolve) => setTimeout(resolve, LEAVE_AFTER_MS));
  const isNeeded = () => !isOwnWell && (page.link === "lost" || page.link === "stale");
  const form = byId("handover");
  const others = isNeeded() ? JSON.parse(form.dataset.servers) : [];
  const address = await bestOf(others);
  isSearching = false;
  form.hidden = !address;
  if (!address || !isNeeded()) return;
  form.action = address + form.dataset.path;
  // The other server is going down too, and a browser's error page would never reconnect.
  if (byId("shutting-down")) return;
  // The reader presses the button where leaving may lose something: what was typed into a form,
  // or a session that began without a quorum, which only this server knows.
  if ((wasLive || page.link === "lost") && byId("live") && !byId("panel").firstChild) {
    isSearching = true;
    form.submit();
  }
}

// A browser opens only six connections to a server, so a hidden tab gives up its stream.
function followVisibility() {
  if (!document.hidden) return connect();
  disconnect();
  page.link = "asleep";
}

if (page.stream) {
  document.addEventListener("visibilitychange", followVisibility);
  followVisibility();
}
showAges();
