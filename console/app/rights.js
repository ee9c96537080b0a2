// What the signed-in user may do. The broker decides; pages only use this to disable what would be refused.

/** @import * as T from './types.js' */

let readOnly = false;
/** The layout calls this before it draws a page. @param {boolean} on */
export function setReadOnly(on) { readOnly = on; }

/** The attributes of a button that changes something. @param {string | false | null} [obstacle] why it would be refused */
export function unless(obstacle) {
  const title = readOnly ? 'This console is read-only: console.read_only is set' : obstacle;
  return title ? { disabled: true, title } : {};
}

/** @param {T.Guarded | null} resource @param {string} operation */
export const may = (resource, operation) => !resource?.denied?.includes(operation);

/** The attributes of a button whose change needs a right. @param {T.Guarded | null} resource @param {string} operation @param {string | false | null} [obstacle] */
export const needs = (resource, operation, obstacle) => unless(may(resource, operation) ? obstacle : `You need the ${operation} permission`);

/** Qualifies a noun that a page reports as absent, because ACLs also hide names. @param {T.Broker | null} broker */
export const thatYouMaySee = (broker) => (broker?.security === 'acls' ? ' that you may see' : '');
