// SPDX-License-Identifier: Apache-2.0
// Admits a batch with pointers only while the log pins their epoch, so that their object cannot have been deleted (D-2020).
import { must } from '#base/assert'
import { isPlatformError } from '#base/error'
import type { Ports } from '#base/port/ports'
import type { LogId } from '#contract/client/engine-client'
import type { IntakeObject } from '#contract/record/external-record'
import type { RecordBatch } from '#contract/record/record-batch'
import { type IntakeTable, intakeObjectOf } from '../state/intake-table.ts'
import type { AppendDone } from './append.ts'
import type { WaitingAppend } from './waiting-appends.ts'

/** Methods reject while the meta service is unavailable. */
export interface EpochPins {
  /** The owner of this cluster's intake objects. */
  owner(): Promise<string>
  /** False if the epoch is too old to be pinned. */
  pin(pin: { readonly epoch: number; readonly log: LogId }): Promise<boolean>
}

export interface GatedLog {
  readonly log: LogId
  readonly table: IntakeTable
  append(batch: RecordBatch, done: AppendDone): void
  /** Reports a batch that is refused as retriable. */
  onRefused(batch: RecordBatch): void
}

/** 'late' is final: the payloads must be uploaded again. */
export type Admission = 'admitted' | 'unpinned' | 'late'

export class PinGate {
  readonly #ports: Pick<Ports, 'probe' | 'crash'>
  readonly #log: GatedLog
  /** Undefined in an engine without archives, which deletes no object. */
  readonly #pins: EpochPins | undefined
  #owner: string | undefined
  /** The epochs that were pinned in this term. A pin lasts until the log has closed its epoch. */
  #pinned: readonly number[] = []
  /** Earlier epochs are being closed, or could not be pinned. */
  #refusesBefore = 0
  /** The attempts in flight, by epoch. */
  #pinning: Map<number, Promise<void>> | undefined
  /** The batches behind one that was not admitted. Their writers' budgets bound the queue. */
  #queue: WaitingAppend[] | undefined

  constructor(ports: Pick<Ports, 'probe' | 'crash'>, log: GatedLog, pins: EpochPins | undefined) {
    this.#ports = ports
    this.#log = log
    this.#pins = pins
  }

  /** An admitted batch must be proposed in the same step, so that it precedes the closing of its epoch. */
  check(batch: RecordBatch): Admission {
    const object = intakeObjectOf(batch)
    if (object === undefined || this.#pins === undefined) return 'admitted'
    const { owner, epoch } = object
    if (owner === (this.#owner ?? owner) && epoch >= Math.max(this.#refusesBefore, this.#log.table.closedBefore(owner)))
      return this.#pinned.includes(epoch) ? 'admitted' : 'unpinned'
    this.#ports.probe.reached('engine.intake.late-pointer')
    return 'late'
  }

  /** Tries to pin the epoch of an unpinned batch, and calls `settled` asynchronously. The batch must then be checked again. */
  pin(batch: RecordBatch, settled: () => void): void {
    const object = must(intakeObjectOf(batch), 'an unpinned batch has pointers')
    this.#pinning ??= new Map()
    const attempts = this.#pinning
    const attempt = attempts.get(object.epoch) ?? this.#pin(object).finally(() => attempts.delete(object.epoch))
    attempts.set(object.epoch, attempt)
    attempt.then(settled).catch((error: Error) => this.#ports.crash(error))
  }

  /**
   * Keeps the order of batches that have no numbers. Returns false if the batch may be proposed now. Otherwise it is appended again once
   * its epoch is pinned, or refused together with all batches that have arrived since.
   */
  intercept(batch: RecordBatch, done: AppendDone): boolean {
    if (this.#queue !== undefined) {
      this.#queue.push({ batch, done })
      return true
    }
    const admission = this.check(batch)
    if (admission === 'admitted') return false
    const queue = [{ batch, done }]
    this.#queue = queue
    if (admission === 'late') queueMicrotask(() => this.#drain(queue, false))
    else this.pin(batch, () => this.#drain(queue, this.check(batch) === 'admitted'))
    return true
  }

  /** Call before proposing to close the epochs. */
  refuseBefore(epoch: number): void {
    this.#refusesBefore = Math.max(this.#refusesBefore, epoch)
    this.#pinned = this.#pinned.filter((pinned) => pinned >= epoch)
  }

  /** Another leader may have refused a batch as late, so a stray copy of that batch must not pass on an old pin. */
  startTerm(): void {
    this.#pinned = []
  }

  async #pin({ owner, epoch }: IntakeObject): Promise<void> {
    const pins = must(this.#pins, 'without pins, every batch is admitted')
    try {
      this.#owner = await pins.owner()
      if (owner !== this.#owner) return
      const isPinned = await pins.pin({ epoch, log: this.#log.log })
      if (isPinned) this.#pinned = [...this.#pinned, epoch]
      else this.refuseBefore(epoch + 1)
      this.#ports.probe.reached(isPinned ? 'engine.intake.pinned' : 'engine.intake.pin-refused')
    } catch (error) {
      if (!isPlatformError(error)) throw error
    }
  }

  #drain(queue: readonly WaitingAppend[], isAdmitted: boolean): void {
    this.#queue = undefined
    if (isAdmitted) {
      for (const { batch, done } of queue) this.#log.append(batch, done)
      return
    }
    for (const { batch } of queue) this.#log.onRefused(batch)
    for (const { done } of queue) done({ kind: 'rejected', reason: 'busy' })
  }
}
