// SPDX-License-Identifier: Apache-2.0
// Encodes names as URL path segments. URL parsers resolve '.' and '..' even when percent-encoded, so those names get a '~' prefix, as
// do names that already look prefixed.

export const toPathSegment = (name: string): string => encodeURIComponent(escapeDots(name))

/** The segment as a route gets it, after percent-decoding. */
export const escapeDots = (name: string): string => (/^~*\.\.?$/.test(name) ? `~${name}` : name)

/** `segment` must already be percent-decoded. */
export const fromPathSegment = (segment: string): string => (/^~+\.\.?$/.test(segment) ? segment.slice(1) : segment)
