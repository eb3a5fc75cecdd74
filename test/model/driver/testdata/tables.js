// Runs before the console or the portal in the tabs of browser_test.go.

let waiting = 0;

// Signs in, gives the page the simulation's time, and counts its open requests.
function prepare(key, now) {
  if (key) sessionStorage.setItem("sealane.key", key);
  window.Date = class extends Date {
    constructor(...values) {
      super(...(values.length ? values : [now]));
    }
    static now = () => now;
  };
  const realFetch = fetch;
  window.fetch = async (...request) => {
    waiting++;
    try {
      const response = await realFetch(...request);
      await response.clone().arrayBuffer();
      return response;
    } finally {
      waiting--;
    }
  };
}

const frame = () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));

// A row is named by the last part of its link, or else by its first cell.
async function readTables() {
  const busy = () => waiting > 0 || !document.querySelector("main") || document.querySelector(".loading");
  // A response can lead to a further request, which the page makes within two frames.
  for (let calm = 0; calm < 5; calm = busy() ? 0 : calm + 1) await frame();
  const rows = [...document.querySelectorAll("main tbody tr")].map((row) => {
    const titles = row.closest("table").tHead.rows[0].cells;
    const link = row.cells[0].querySelector("a");
    const name = link ? decodeURIComponent(link.hash.split("/").at(-1)) : row.cells[0].innerText;
    return [name, Object.fromEntries([...row.cells].map((cell, i) => [titles[i].textContent, cell.textContent]))];
  });
  return Object.fromEntries(rows);
}
