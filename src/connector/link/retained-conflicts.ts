// SPDX-License-Identifier: Apache-2.0
// Settles the retained messages of topics that are routed both ways. If each side just stored what the other sends, two values that
// cross would swap places (D-3101).
import { groupBy } from '#base/collection/group-by'
import { slicesOf } from '#base/collection/slices'
import { parseRfc3339 } from '#base/text/rfc3339'
import { matches } from '#base/topic-filter'
import type { RetainedValue } from '#contract/client/meta-client'
import type { LinkMessage } from './batch-codec.ts'
import type { Cursor } from './cursor.ts'

/** The user property with the time at which the first cluster stored the message. */
export const TIME_PROPERTY = 'robustmq-time'

const CONCURRENT_LOOKUPS = 32

type TimedMessage = Pick<LinkMessage, 'properties' | 'timeMs' | 'payload'>
type LocalValue = TimedMessage & Pick<RetainedValue, 'log' | 'position' | 'publisher'>

export interface ConflictDeps {
  /** The routes that this side sends, as they were when the connection began. */
  readonly routes: readonly Cursor[]
  /** When the connection began, on each side's clock. The peer's greeting may lack its clock. */
  readonly connectedMs: { readonly local: number; readonly remote: number | undefined }
  /** The publisher of the messages that the link stores. */
  readonly publisher: number
  readonly retainedOf: (topic: string) => Promise<LocalValue | undefined>
  readonly report: (topic: string, kept: 'local' | 'remote') => void
}

export class RetainedConflicts {
  readonly #deps: ConflictDeps

  constructor(deps: ConflictDeps) {
    this.#deps = deps
  }

  /** The messages that must not replace this side's retained message. Rejects while the metadata is unavailable. */
  async outdatedAmong(messages: readonly LinkMessage[]): Promise<ReadonlySet<LinkMessage>> {
    const { remote = Number.NEGATIVE_INFINITY } = this.#deps.connectedMs
    const candidates = messages.filter(({ isInitial, retain, timeMs }) => isInitial || (retain && timeMs <= remote))
    const outdated: LinkMessage[] = []
    for (const slice of slicesOf([...groupBy(candidates, ({ topic }) => topic)], CONCURRENT_LOOKUPS))
      outdated.push(...(await Promise.all(slice.map(([topic, ofTopic]) => this.#outdatedOn(topic, ofTopic)))).flat())
    return new Set(outdated)
  }

  async #outdatedOn(topic: string, messages: readonly LinkMessage[]): Promise<readonly LinkMessage[]> {
    const { routes, connectedMs, publisher, retainedOf, report } = this.#deps
    const route = routes.find(({ filter }) => matches(filter, topic))
    const own = route && (await retainedOf(topic))
    if (route === undefined || own === undefined) return []
    const sentUpTo = route.places.find(([log]) => log === own.log)?.[1]
    // Times decide only if the other side cannot have seen this value, because the two clocks may differ.
    const isUnseen = own.publisher !== publisher && own.position >= (sentUpTo ?? 0)
    const outdated = messages.filter((message) =>
      message.isInitial
        ? firstStoredMs(own) >= firstStoredMs(message)
        : isUnseen && (Math.floor(own.timeMs) > connectedMs.local || isNewer(own, message)),
    )
    const last = messages.findLast(({ isInitial }) => !isInitial)
    if (isUnseen && last !== undefined && !last.payload.equals(own.payload)) report(topic, outdated.includes(last) ? 'local' : 'remote')
    return outdated
  }
}

/** Both sides break a tie alike. */
const isNewer = (a: TimedMessage, b: TimedMessage): boolean => (firstStoredMs(a) - firstStoredMs(b) || a.payload.compare(b.payload)) > 0

const firstStoredMs = ({ properties, timeMs }: TimedMessage): number =>
  parseRfc3339(properties.userProperties?.find(([name]) => name === TIME_PROPERTY)?.[1] ?? '') ?? Math.floor(timeMs)
