// SPDX-License-Identifier: Apache-2.0
// From which position on the records of a topic are owed to somebody, as of one moment. Filters are kept as a tree, and sessions with the same filter as one.
import type { ClaimSink } from '#contract/client/claims'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Claims } from '../log/care/clearing.ts'

const NOTHING = Number.POSITIVE_INFINITY

class Node {
  readonly children = new Map<string, Node>()
  /** Of readers that are connected. */
  behind: Map<LogId, Position> | undefined
  /** Of sessions that are away: a log that is not there is owed from its beginning. */
  away: Map<LogId, Position> | undefined
}

export class ClaimTable implements ClaimSink, Claims {
  readonly #root = new Node()
  readonly #inFlight = new Map<LogId, Position[]>()
  readonly #answers = new Map<LogId, Map<string, Position>>()
  /** Ends of the logs at that moment: of what came later nothing is known. */
  readonly #ends: ReadonlyMap<LogId, Position>

  constructor(ends: ReadonlyMap<LogId, Position>) {
    this.#ends = ends
  }

  behind(filter: string, log: LogId, from: Position): void {
    const node = this.#nodeOf(filter)
    node.behind ??= new Map()
    node.behind.set(log, Math.min(from, node.behind.get(log) ?? NOTHING))
  }

  away(filter: string, reached: ReadonlyMap<LogId, Position>): void {
    const node = this.#nodeOf(filter)
    if (node.away === undefined) {
      node.away = new Map(reached)
      return
    }
    for (const [log, position] of node.away) {
      const other = reached.get(log)
      if (other === undefined) node.away.delete(log)
      else if (other < position) node.away.set(log, other)
    }
  }

  inFlight(log: LogId, position: Position): void {
    const positions = this.#inFlight.get(log)
    if (positions === undefined) this.#inFlight.set(log, [position])
    else positions.push(position)
  }

  knownTo(log: LogId): Position {
    return this.#ends.get(log) ?? 0
  }

  owedFrom(log: LogId, topic: string): Position {
    let answers = this.#answers.get(log)
    if (answers === undefined) {
      answers = new Map()
      this.#answers.set(log, answers)
    }
    let from = answers.get(topic)
    if (from === undefined) {
      from = search(this.#root, topic.split('/'), 0, log, !topic.startsWith('$'))
      answers.set(topic, from)
    }
    return from
  }

  isInFlight(log: LogId, from: Position, to: Position): boolean {
    return this.#inFlight.get(log)?.some((position) => position >= from && position < to) ?? false
  }

  #nodeOf(filter: string): Node {
    let node = this.#root
    for (const level of filter.split('/')) {
      let child = node.children.get(level)
      if (child === undefined) {
        child = new Node()
        node.children.set(level, child)
      }
      node = child
    }
    return node
  }
}

const fromOf = (node: Node | undefined, log: LogId): Position =>
  node === undefined ? NOTHING : Math.min(node.behind?.get(log) ?? NOTHING, node.away === undefined ? NOTHING : (node.away.get(log) ?? 0))

/** The lowest position among the filters that match. A wildcard in the first level leaves out topics that begin with '$' [MQTT-4.7.2-1]. */
function search(node: Node, levels: readonly string[], at: number, log: LogId, wildcards: boolean): Position {
  // '#' also stands for the level above it [MQTT-4.7.1-2].
  let from = wildcards ? fromOf(node.children.get('#'), log) : NOTHING
  const level = levels[at]
  if (level === undefined) return Math.min(from, fromOf(node, log))
  const child = node.children.get(level)
  if (child !== undefined) from = Math.min(from, search(child, levels, at + 1, log, true))
  const any = wildcards ? node.children.get('+') : undefined
  return any === undefined ? from : Math.min(from, search(any, levels, at + 1, log, true))
}
