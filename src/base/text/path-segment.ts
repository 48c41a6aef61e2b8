// SPDX-License-Identifier: Apache-2.0
// Names in the path of a URL. Browsers, and much else that reads URLs, take the segments '.' and '..' for steps through folders, however they are
// escaped. So a name of one or two dots gets a '~' before it, and so does one that looks like the result.

export const toPathSegment = (name: string): string => encodeURIComponent(/^~*\.\.?$/.test(name) ? `~${name}` : name)

/** `segment`: without the escapes of the URL. */
export const fromPathSegment = (segment: string): string => (/^~+\.\.?$/.test(segment) ? segment.slice(1) : segment)
