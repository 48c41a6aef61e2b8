// SPDX-License-Identifier: Apache-2.0
// Bounds the entries of logins, reads and refusals. The first event of its kind is written at once, and its repeats as one count at the
// end of the minute. When an action has too many kinds, further events lose their target, and then their caller too.
import type { Clock, Timer } from '#base/port/clock'
import type { AuditInput } from '#contract/client/audit'
import type { TenantId } from '#contract/record/tenant'

const WINDOW_MS = 60_000
/** Per action and window, at each level of detail. */
const KINDS_MAX = 200

export interface AuditEvent extends AuditInput {
  /** The id that `tenant` had at the time of the event. */
  readonly tenantId: TenantId | undefined
}

export type WriteEvent = (input: AuditEvent, outcome: string, count?: number) => void

interface Kind {
  readonly input: AuditEvent
  readonly outcome: string
  repeats: number
}

export class EventCounter {
  readonly #clock: Pick<Clock, 'after'>
  readonly #write: WriteEvent
  readonly #byAction = new Map<string, Map<string, Kind>>()
  #timer: Timer | undefined

  constructor(clock: Pick<Clock, 'after'>, write: WriteEvent) {
    this.#clock = clock
    this.#write = write
  }

  add(event: AuditEvent, outcome: string): void {
    this.#timer ??= this.#clock.after(WINDOW_MS, () => this.flush())
    const { api, action, tenant, tenantId, login } = event
    // Strangers cannot use up the kinds of authenticated callers.
    const group = `${api} ${action} ${login}`
    const kinds = this.#byAction.get(group) ?? new Map<string, Kind>()
    this.#byAction.set(group, kinds)
    const anyone = { api, action, tenant, tenantId, login, actor: '', address: '', target: '' }
    const levels = [event, { ...anyone, actor: event.actor, address: event.address }, anyone]
    for (const [level, input] of levels.entries()) {
      const key = JSON.stringify([tenant, tenantId, input.actor, input.address, input.target, outcome])
      const kind = kinds.get(key)
      if (kind !== undefined) kind.repeats++
      else if (input !== anyone && kinds.size >= (level + 1) * KINDS_MAX) continue
      else {
        kinds.set(key, { input: { ...anyone, actor: input.actor, address: input.address, target: input.target }, outcome, repeats: 0 })
        this.#write(input, outcome)
      }
      return
    }
  }

  /** Writes the counts and starts a new window. */
  flush(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    for (const kinds of this.#byAction.values())
      for (const { input, outcome, repeats } of kinds.values()) if (repeats > 0) this.#write(input, outcome, repeats)
    this.#byAction.clear()
  }
}
