// Renders a dashboard's JSON with data from Prometheus. It supports only the features that our dashboards use.
import { inWords } from './units.js';

const COLORS = {
  green: '#73bf69', yellow: '#fade2a', red: '#f2495c', blue: '#5794f2', text: '#d5d7de',
};
const CELL = { width: 1576 / 24, height: 38 };
const LEGEND_LINES = 5;

const words = new URLSearchParams(location.search);
const [from, to, step] = ['from', 'to', 'step'].map((name) => Number(words.get(name)));
const wrong = [];
const empty = [];
const tiles = {};
const tables = {};
const legends = {};

const byGrafana = async (path, given) => (await fetch(path, { method: 'POST', body: JSON.stringify(given) })).json();

/** Substitutes variables as Grafana does when "All" is selected. */
function filled(expr) {
  const chosen = { __rate_interval: words.get('rate'), __range: `${to - from}s` };
  return expr.replace(/\$(\w+)/g, (_, name) => chosen[name] ?? '.+');
}

async function ask(target) {
  const query = { query: filled(target.expr) };
  const path = target.instant ? 'query' : 'query_range';
  Object.assign(query, target.instant ? { time: to } : { start: from, end: to, step });
  const answer = await fetch(`/api/v1/${path}?${new URLSearchParams(query)}`);
  const { data, error } = await answer.json();
  if (error) throw new Error(`${error}: ${query.query}`);
  return data.result.map((found) => ({
    refId: target.refId,
    labels: found.metric,
    name: named(target.legendFormat, found.metric),
    points: (found.values ?? [found.value]).map(([at, value]) => [at, Number(value)]),
  }));
}

function named(format, labels) {
  if (format !== '__auto') return format.replace(/\{\{(\w+)\}\}/g, (_, label) => labels[label] ?? '');
  const { __name__: metric = '', ...rest } = labels;
  const pairs = Object.entries(rest).map(([label, value]) => `${label}="${value}"`);
  return pairs.length ? `${metric}{${pairs.join(', ')}}` : metric || 'Value';
}

const last = (points) => points.findLast(([, value]) => !Number.isNaN(value))?.[1];
const most = (points) => points.reduce((so_far, [, value]) => (value > so_far ? value : so_far), -Infinity);
const node = (tag, cls, text) => Object.assign(document.createElement(tag), { className: cls ?? '', textContent: text ?? '' });

function mean(points) {
  const values = points.map(([, value]) => value).filter((value) => !Number.isNaN(value));
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

function colored(value, steps) {
  const reached = steps.findLast((each) => each.value === null || value >= each.value);
  return COLORS[reached.color];
}

async function stat(body, panel, found) {
  // JSON has no NaN.
  const series = found.map(({ points }) => points.map(([, value]) => String(value)));
  const shown = await byGrafana('/tile', { panel, series });
  tiles[panel.title] = shown;
  const box = node('div', 'stat');
  const text = node('b', '', shown.text);
  text.style.color = COLORS[shown.color];
  box.append(text);
  body.append(box);
}

/** All series on the same times; a time that one lacks is a gap. */
function aligned(found) {
  const times = [...new Set(found.flatMap(({ points }) => points.map(([at]) => at)))].sort((a, b) => a - b);
  const rows = found.map(({ points }) => {
    const values = new Map(points);
    return times.map((at) => (Number.isNaN(values.get(at) ?? NaN) ? null : values.get(at)));
  });
  return [times, rows];
}

async function timeseries(body, panel, found) {
  const { unit, custom, thresholds, max } = panel.fieldConfig.defaults;
  const stacked = custom.stacking.mode === 'normal';
  const [times, rows] = aligned(found);
  const styles = await byGrafana('/lines', { panel, series: found.map(({ name }, n) => ({ name, values: rows[n] })) });
  legends[panel.title] = Object.fromEntries(found.map(({ name }, n) => [name, styles[n].color]).filter((_, n) => styles[n].isListed));
  const heights = rows.map((row) => [...row]);
  if (stacked) {
    for (let n = 1; n < heights.length; n += 1) heights[n] = heights[n].map((value, at) => (value ?? 0) + (heights[n - 1][at] ?? 0));
  }
  const order = stacked ? heights.map((_, n) => n).reverse() : heights.map((_, n) => n);
  const series = order.map((n) => ({
    stroke: styles[n].color,
    width: custom.lineWidth,
    fill: styles[n].color + Math.round(2.55 * (stacked ? 70 : custom.fillOpacity)).toString(16).padStart(2, '0'),
    points: { show: false },
  }));
  const area = node('div');
  body.append(area);
  const key = legend(found, styles, unit);
  body.append(key);
  const axis = { stroke: '#8e929c', grid: { stroke: '#24272d', width: 1 }, ticks: { show: false }, font: '11px DejaVu Sans' };
  const options = {
    width: body.clientWidth - 16,
    height: Math.max(80, body.clientHeight - key.offsetHeight - 8),
    legend: { show: false },
    cursor: { show: false },
    scales: { x: { min: from, max: to }, y: { range: (_, least, largest) => [Math.min(0, least ?? 0), max ?? ((largest || 1) * 1.08)] } },
    axes: [
      { ...axis, size: 28, space: 70, values: '{HH}:{mm}:{ss}' },
      { ...axis, size: 76, values: (_, ticks) => ticks.map((tick) => inWords(tick, unit)) },
    ],
    series: [{}, ...series],
    hooks: custom.thresholdsStyle.mode === 'dashed' ? { drawClear: [(plot) => drawThresholds(plot, thresholds.steps)] } : {},
  };
  new window.uPlot(options, [times, ...order.map((n) => heights[n])], area);
}

function drawThresholds(plot, steps) {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.beginPath();
  ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height);
  ctx.clip();
  for (const { value, color } of steps.slice(1)) {
    ctx.fillStyle = COLORS[color];
    for (let x = 0; x < bbox.width; x += 20) ctx.fillRect(bbox.left + x, plot.valToPos(value, 'y', true), 10, 1);
  }
  ctx.restore();
}

function legend(found, styles, unit) {
  const table = node('table', 'legend');
  const head = table.insertRow();
  for (const title of ['', 'Mean', 'Max']) head.append(node('th', '', title));
  const largestFirst = [...found.entries()].filter(([n]) => styles[n].isListed).sort(([, a], [, b]) => most(b.points) - most(a.points));
  largestFirst.slice(0, LEGEND_LINES).forEach(([n, { name, points }]) => {
    const line = table.insertRow();
    const title = line.insertCell();
    const mark = node('i');
    mark.style.background = styles[n].color;
    title.append(mark, name);
    line.insertCell().textContent = inWords(mean(points), unit);
    line.insertCell().textContent = inWords(most(points), unit);
  });
  if (largestFirst.length > LEGEND_LINES) table.insertRow().insertCell().textContent = `and ${largestFirst.length - LEGEND_LINES} more`;
  return table;
}

function bargauge(body, panel, found) {
  const { unit, thresholds } = panel.fieldConfig.defaults;
  const values = found.map(({ name, points }) => [name, last(points)]).filter(([, value]) => value !== undefined);
  const top = Math.max(...values.map(([, value]) => value), 1e-9);
  const box = node('div', 'bars');
  for (const [name, value] of values) {
    const bar = node('div');
    const fill = node('i');
    fill.style.width = `${(100 * value) / top}%`;
    fill.style.background = colored(value, thresholds.steps);
    bar.append(fill);
    box.append(node('span', '', name), bar, node('b', '', inWords(value, unit)));
  }
  body.append(box);
}

async function table(body, panel, found) {
  const row = ({ refId, labels, points }) => ({ ...labels, [panel.targets.length > 1 ? `Value #${refId}` : 'Value']: last(points) });
  const results = panel.targets.map(({ refId }) => found.filter((each) => each.refId === refId).map(row));
  const columns = await byGrafana('/cells', { panel, results });
  tables[panel.title] = Object.fromEntries(columns.map(({ head, texts }) => [head, texts]));
  const box = node('table', 'rows');
  box.insertRow().append(...columns.map(({ head }) => node('th', '', head)));
  for (const at of columns[0].texts.keys()) {
    box.insertRow().append(...columns.map(({ isLink, texts }) => node('td', isLink ? 'link' : '', texts[at])));
  }
  body.append(box);
}

const KINDS = { stat, timeseries, bargauge, table };

function placed(element, { x, y, w, h }) {
  Object.assign(element.style, {
    left: `${x * CELL.width}px`,
    top: `${y * CELL.height}px`,
    width: `${w * CELL.width - 8}px`,
    height: `${h * CELL.height - 8}px`,
  });
  return element;
}

async function draw(panel) {
  const frame = placed(node('section'), panel.gridPos);
  const body = node('div', 'body');
  frame.append(node('h2', '', panel.title), body);
  document.querySelector('main').append(frame);
  try {
    const found = (await Promise.all((panel.targets ?? []).map(ask))).flat();
    const seen = found.filter(({ points }) => points.some(([, value]) => !Number.isNaN(value)));
    const isEmpty = panel.targets && !seen.length;
    if (isEmpty) empty.push(panel.title);
    if (isEmpty && panel.type !== 'stat') {
      body.append(node('div', 'empty', panel.fieldConfig.defaults.noValue));
    } else {
      await KINDS[panel.type](body, panel, found);
    }
  } catch (error) {
    wrong.push(`${panel.title}: ${error.message}`);
  }
}

const board = await (await fetch(`/dashboards/${words.get('board')}.json`)).json();
document.querySelector('h1').textContent = board.title;
for (const { label, current } of board.templating.list) document.querySelector('nav').append(node('span', '', `${label}: ${current.text}`));

async function drawAll(panels) {
  const main = document.querySelector('main');
  main.replaceChildren();
  for (const { title, gridPos } of panels.filter(({ type }) => type === 'row')) {
    main.append(placed(node('div', 'row', title), gridPos));
  }
  await Promise.all(panels.filter(({ type }) => type !== 'row').map(draw));
  main.style.height = `${Math.max(...panels.map(({ gridPos }) => gridPos.y + gridPos.h)) * CELL.height}px`;
}

await drawAll(board.panels.flatMap((panel) => [panel, ...(panel.panels ?? [])]));
window.drawn = { wrong, empty, tiles, tables, legends };
