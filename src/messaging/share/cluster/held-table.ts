// SPDX-License-Identifier: Apache-2.0
// Maps the in-flight records of a group, by log and position, to their holders.
import type { LogId, Position } from '#contract/client/engine-client'
import type { HeldRecord } from '../held-record.ts'

/** The holder of a record and the delivery QoS. One object serves many records. */
export interface Holder {
  readonly qos: 1 | 2
}

export class HeldTable<Who extends Holder> {
  readonly #logs = new Map<LogId, Map<Position, Who>>()

  set(log: LogId, position: Position, who: Who): void {
    const ofLog = this.#logs.get(log)
    if (ofLog === undefined) this.#logs.set(log, new Map([[position, who]]))
    else ofLog.set(position, who)
  }

  has(log: LogId, position: Position): boolean {
    return this.#logs.get(log)?.has(position) === true
  }

  /** Removes the record and returns its holder. */
  take(log: LogId, position: Position): Who | undefined {
    const ofLog = this.#logs.get(log)
    const who = ofLog?.get(position)
    ofLog?.delete(position)
    return who
  }

  /** One for each record. */
  holders(): readonly Who[] {
    return [...this.#logs.values()].flatMap((ofLog) => [...ofLog.values()])
  }

  /** The matching records, in insertion order within each log. */
  records(isMeant: (who: Who) => boolean = () => true): readonly HeldRecord[] {
    const records: HeldRecord[] = []
    for (const [log, ofLog] of this.#logs)
      for (const [position, who] of ofLog) if (isMeant(who)) records.push({ log, position, qos: who.qos })
    return records
  }
}
