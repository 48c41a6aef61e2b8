// SPDX-License-Identifier: Apache-2.0
// The version of this program, as clients and operators see it.

/** The same as in package.json: a test compares them. */
export const VERSION = '0.5.0'

/** Tells apart programs of one version. The build replaces it with a hash of the sources (scripts/set-up/build.mjs). */
export const BUILD: string = 'unknown'
