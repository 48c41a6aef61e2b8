// SPDX-License-Identifier: Apache-2.0
// Maps the in-flight records of a group, by log and position, to their holders.
import type { LogId, Position } from '#contract/client/engine-client'
import type { HeldRecord } from '../held-record.ts'

/** The holder of a record and the delivery QoS. One object serves many records. */
export interface Holder {
  readonly qos: 1 | 2
}

export class HeldTable<Value extends Holder> {
  readonly #logs = new Map<LogId, Map<Position, Value>>()

  set(log: LogId, position: Position, holder: Value): void {
    const ofLog = this.#logs.get(log)
    if (ofLog === undefined) this.#logs.set(log, new Map([[position, holder]]))
    else ofLog.set(position, holder)
  }

  get(log: LogId, position: Position): Value | undefined {
    return this.#logs.get(log)?.get(position)
  }

  has(log: LogId, position: Position): boolean {
    return this.#logs.get(log)?.has(position) === true
  }

  /** Removes the record and returns its holder. */
  take(log: LogId, position: Position): Value | undefined {
    const ofLog = this.#logs.get(log)
    const holder = ofLog?.get(position)
    ofLog?.delete(position)
    return holder
  }

  /** One for each record. */
  holders(): readonly Value[] {
    return [...this.#logs.values()].flatMap((ofLog) => [...ofLog.values()])
  }

  /** The matching records, in insertion order within each log. */
  records(predicate: (holder: Value) => boolean = () => true): readonly HeldRecord[] {
    const records: HeldRecord[] = []
    for (const [log, ofLog] of this.#logs)
      for (const [position, holder] of ofLog) if (predicate(holder)) records.push({ log, position, qos: holder.qos })
    return records
  }
}
