// node --test: templates, and what components remember. What needs a page is in ../acceptance.
import assert from 'node:assert/strict';
import test from 'node:test';
import { forget, remembering, settle, useEffect, useMemo, useRef, useState } from '../../../console/app/hooks.js';
import { html } from '../../../console/app/template.js';

/** @param {unknown} name @param {object} props @param {unknown[]} kids */
const tag = (name, props, ...kids) => ({ tag: name, key: undefined, props, kids });

test('a template becomes tags, texts and values', () => {
  const rows = [html`<li>a</li>`, html`<li>b</li>`];
  assert.deepEqual(html`<ul class="plain">${rows}</ul>`, tag('ul', { class: 'plain' }, [tag('li', {}, 'a'), tag('li', {}, 'b')]));
  assert.deepEqual(html`<dt>One</dt><dd>${1}</dd>`, [tag('dt', {}, 'One'), tag('dd', {}, 1)]);
  assert.equal(html`only text`, 'only text');
});

test('properties: text, values, both, none, empty, and all of an object', () => {
  const act = () => {};
  assert.deepEqual(html`<input type="text" class="a ${'b'} ${'c'}" onInput=${act} disabled value="" ...${{ name: 'd', key: 7 }} />`,
    { tag: 'input', key: 7, props: { type: 'text', class: 'a b c', onInput: act, disabled: true, value: '', name: 'd' }, kids: [] });
  assert.deepEqual(html`<a title="a > b" href=${'#/'}>${'x'}</a>`, tag('a', { title: 'a > b', href: '#/' }, 'x'));
});

test('components, also with a closing tag', () => {
  const Part = () => null;
  assert.deepEqual(html`<${Part} size=${3}><b>${'in'}</b></${Part}><i>${'after'}</i>`, [tag(Part, { size: 3 }, tag('b', {}, 'in')), tag('i', {}, 'after')]);
});

test('line breaks and indentation are not text, spaces are', () => {
  assert.deepEqual(html`<p>
    Partition ${1} of ${2}
    <b>now</b> <i>then</i>
  </p>`, tag('p', {}, 'Partition ', 1, ' of ', 2, tag('b', {}, 'now'), ' ', tag('i', {}, 'then')));
});

test('what looks like markup in a value stays a value', () => {
  const hostile = '</p><script>alert(1)</script>\0" onclick="alert(1)';
  assert.deepEqual(html`<p title=${hostile}>${hostile}</p>`, tag('p', { title: hostile }, hostile));
});

test('a template that is not whole says so', () => {
  assert.throws(() => html`<p><b>text</p>`, /<\/p> closes nothing/);
  assert.throws(() => html`<p>text`, /<p> is not closed/);
  assert.throws(() => html`text</p>`, /closes nothing/);
});

/** A component without a page: draw() calls it, as html.js does, and acts on its effects. @template Shown @param {() => Shown} body */
function component(body) {
  const memory = { slots: [], next: 0, redraws: 0, redraw: () => { memory.redraws += 1; } };
  return { memory, draw: () => { const shown = remembering(memory, body); settle(); return shown; }, go: () => { forget(memory); settle(); } };
}

test('state: kept, changed, and drawn again only when it differs', () => {
  let set = (/** @type {number | ((old: number) => number)} */ _) => {};
  const { memory, draw } = component(() => { const [value, change] = useState(() => 1); set = change; return value; });
  assert.equal(draw(), 1);
  set(1);
  assert.equal(memory.redraws, 0);
  set(5);
  set((old) => old + 1);
  assert.deepEqual([memory.redraws, draw()], [2, 6]);
});

test('memo and ref stay, until what they depend on changes', () => {
  let needs = 'a';
  const { draw } = component(() => [useMemo(() => ({ needs }), [needs]), useRef(0)]);
  const [memo, ref] = draw();
  assert.ok(draw()[0] === memo && draw()[1] === ref);
  needs = 'b';
  assert.deepEqual([draw()[0], draw()[1] === ref], [{ needs: 'b' }, true]);
});

test('effects act after drawing, when their needs change, and are taken back', () => {
  /** @type {string[]} */
  const said = [];
  let needs = 1;
  const { draw, go } = component(() => {
    useEffect(() => { const now = needs; said.push(`do ${now}`); return () => said.push(`undo ${now}`); }, [needs]);
    useEffect(() => { said.push('always'); });
    said.push('draw');
  });
  draw();
  draw();
  needs = 2;
  draw();
  go();
  assert.equal(said.join(', '), 'draw, do 1, always, draw, always, draw, undo 1, do 2, always, undo 2');
});
