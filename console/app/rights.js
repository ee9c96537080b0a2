// What the signed-in user may do. The broker decides; pages only use this to disable what would be refused. Pure.

/** @import * as T from './types.js' */

/** @param {T.Guarded | null} resource @param {string} operation */
export const may = (resource, operation) => !resource?.denied?.includes(operation);

/** The attributes of a button that needs a right. @param {T.Guarded | null} resource @param {string} operation */
export const needs = (resource, operation) => (may(resource, operation) ? {} : { disabled: true, title: `You need the right ${operation}` });
