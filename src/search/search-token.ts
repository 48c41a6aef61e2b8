// SPDX-License-Identifier: Apache-2.0
// The continuation token of a search. Nodes keep no state between requests, so any node can serve the next page.
//
//   token := ('a' | 'd') '_' from time '_' [to time] '_' from offset '_' place ('.' place)*        'd': newest first; numbers in base 36
//   place := log ['-' position]                                                                   logs that are done have none
import type { LogId, Position } from '#contract/client/engine-client'
import type { SearchRange } from '#contract/client/search-client'

export interface Bookmark {
  readonly range: SearchRange
  /** The resume offset of each unfinished log; undefined for a log not yet started. */
  readonly offsets: ReadonlyMap<LogId, Position | undefined>
}

const NUMBER = '[\\da-z]{1,10}'
const PLACE = `${NUMBER}(?:-${NUMBER})?`
const TOKEN = new RegExp(`^([ad])_(${NUMBER})_(${NUMBER})?_(${NUMBER})_(${PLACE}(?:\\.${PLACE})*)$`)

const write = (number: number): string => number.toString(36)
const read = (text = ''): number => Number.parseInt(text, 36)

export function writeToken({ range: { fromMs, toMs, fromOffset, isNewestFirst }, offsets }: Bookmark): string {
  const written = [...offsets].map(([log, position]) => (position === undefined ? write(log) : `${write(log)}-${write(position)}`))
  return [isNewestFirst ? 'd' : 'a', write(fromMs), Number.isFinite(toMs) ? write(toMs) : '', write(fromOffset), written.join('.')].join(
    '_',
  )
}

/** Undefined when the text is no token. */
export function readToken(text: string): Bookmark | undefined {
  const [, order, from, to, offset, written] = TOKEN.exec(text) ?? []
  if (written === undefined) return undefined
  const toMs = to === undefined ? Number.POSITIVE_INFINITY : read(to)
  const offsets = written.split('.').map((place): [LogId, Position | undefined] => {
    const [log, position] = place.split('-')
    return [read(log), position === undefined ? undefined : read(position)]
  })
  return { range: { fromMs: read(from), toMs, fromOffset: read(offset), isNewestFirst: order === 'd' }, offsets: new Map(offsets) }
}
