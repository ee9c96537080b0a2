// What a component remembers from one drawing to the next. Each hook finds its memory by its place, so none may stand behind an `if`.

/** @typedef {{ slots: any[], next: number, redraw: () => void }} Memory */

/** @type {Memory} of the component that is being drawn. */
let memory;
/** What is to be done once the page shows what was drawn. @type {(() => void)[]} */
const afterwards = [];

/** @template Result @param {Memory} own @param {() => Result} draw */
export function remembering(own, draw) {
  memory = own;
  memory.next = 0;
  return draw();
}

/** The component's hook at this place; `make` is asked the first time. @template Slot @param {() => Slot} make @returns {Slot} */
function slot(make) {
  const at = memory.next++;
  if (at === memory.slots.length) memory.slots.push(make());
  return memory.slots[at];
}

/** @param {unknown[] | undefined} before @param {unknown[] | undefined} now */
const differ = (before, now) => !before || !now || now.some((each, at) => !Object.is(each, before[at]));

/** @template Value @typedef {[Value, (next: Value | ((old: Value) => Value)) => void]} State */
/** A value, and the function that changes it and draws the component again. @template Value @param {Value | (() => Value)} first @returns {State<Value>} */
export function useState(first) {
  const { redraw } = memory;
  return slot(() => {
    /** @type {State<Value>} */
    const state = [first instanceof Function ? first() : first, (next) => {
      const value = next instanceof Function ? next(state[0]) : next;
      if (Object.is(value, state[0])) return;
      state[0] = value;
      redraw();
    }];
    return state;
  });
}

/** Keeps what was made until one of `needs` changes. @template Value @param {() => Value} make @param {unknown[]} needs @returns {Value} */
export function useMemo(make, needs) {
  const memo = slot(() => /** @type {{ needs?: unknown[], value?: any }} */ ({}));
  if (differ(memo.needs, needs)) Object.assign(memo, { value: make(), needs });
  return memo.value;
}

/** A box for an element (`ref=${box}`) or for anything that is not drawn. @template Value @param {Value} first @returns {{ current: Value }} */
export const useRef = (first) => slot(() => ({ current: first }));

/**
 * Acts once the page shows what was drawn: the first time, and when one of `needs` has changed (without `needs`, each time).
 * What `act` returns takes it back, before it acts again and when the component goes.
 * @param {() => void | (() => void)} act @param {unknown[]} [needs]
 */
export function useEffect(act, needs) {
  const effect = slot(() => /** @type {{ needs?: unknown[], undo?: void | (() => void) }} */ ({}));
  if (!differ(effect.needs, needs)) return;
  effect.needs = needs;
  afterwards.push(() => { effect.undo?.(); effect.undo = act(); });
}

/** The component has gone: takes back what its effects did, when the page no longer shows it. @param {Memory} gone */
export function forget(gone) {
  for (const { undo } of gone.slots) if (undo) afterwards.push(undo);
}

export function settle() {
  for (const act of afterwards.splice(0)) {
    try { act(); } catch (error) { reportError(error); } // the others still have to act
  }
}
