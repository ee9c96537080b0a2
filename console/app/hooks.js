// Hooks keep a component's state between renders. They are identified by call order, so none may be called conditionally.

/** @typedef {{ slots: any[], next: number, redraw: () => void }} Memory */

/** @type {Memory} of the component that is being drawn. */
let memory;
/** The effects to run after the DOM is updated. @type {(() => void)[]} */
const afterwards = [];

/** @template Result @param {Memory} own @param {() => Result} draw */
export function remembering(own, draw) {
  memory = own;
  memory.next = 0;
  return draw();
}

/** Returns the component's next hook. `make` creates it on the first render. @template Slot @param {() => Slot} make @returns {Slot} */
function slot(make) {
  const at = memory.next++;
  if (at === memory.slots.length) memory.slots.push(make());
  return memory.slots[at];
}

/** @param {unknown[] | undefined} before @param {unknown[] | undefined} now */
const differ = (before, now) => !before || !now || now.some((each, at) => !Object.is(each, before[at]));

/** @template Value @typedef {[Value, (next: Value | ((old: Value) => Value)) => void]} State */
/** A value, and the function that changes it and re-renders the component. @template Value @param {Value | (() => Value)} first @returns {State<Value>} */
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

/** Caches a computed value until one of `needs` changes. @template Value @param {() => Value} make @param {unknown[]} needs @returns {Value} */
export function useMemo(make, needs) {
  const memo = slot(() => /** @type {{ needs?: unknown[], value?: any }} */ ({}));
  if (differ(memo.needs, needs)) Object.assign(memo, { value: make(), needs });
  return memo.value;
}

/** A mutable reference to an element (`ref=${box}`) or to a value that is not rendered. @template Value @param {Value} first @returns {{ current: Value }} */
export const useRef = (first) => slot(() => ({ current: first }));

/**
 * Runs `act` after the first render and whenever one of `needs` changes. Without `needs` it runs after every render.
 * `act` may return a cleanup function, which runs before the next `act` and on unmount.
 * @param {() => void | (() => void)} act @param {unknown[]} [needs]
 */
export function useEffect(act, needs) {
  const effect = slot(() => /** @type {{ needs?: unknown[], undo?: void | (() => void) }} */ ({}));
  if (!differ(effect.needs, needs)) return;
  effect.needs = needs;
  afterwards.push(() => { effect.undo?.(); effect.undo = act(); });
}

/** Runs the cleanups of an unmounted component after the DOM is updated. @param {Memory} gone */
export function forget(gone) {
  for (const { undo } of gone.slots) if (undo) afterwards.push(undo);
}

export function settle() {
  for (const act of afterwards.splice(0)) {
    try { act(); } catch (error) { reportError(error); } // the others still have to act
  }
}
