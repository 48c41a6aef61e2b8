// SPDX-License-Identifier: Apache-2.0
// Keeps the last log lines of all nodes for the report of a failure. Text is built only when somebody reads it.
import type { LogFields, Logger, LogLevel } from '#base/port/logger'
import { REJECTION_LINE } from '../../../src/raft/peer/rejection-report.ts'
import type { Incarnation } from '../world/incarnation.ts'
import { SimFailure, type World } from '../world/world.ts'

const LINES_MAX = 300

interface Line {
  readonly timeMs: number
  readonly node: number
  readonly incarnation: number
  readonly level: LogLevel
  readonly scope: string
  readonly message: string
  readonly fields: LogFields | undefined
}

/** A node has rejected a peer's message as impossible. It survives that, but the run has found two histories or a bug. */
class SecondHistory extends SimFailure {
  readonly checker = 'second history'
}

export class LogCollector {
  /** Set by a run that destroys all evidence of a stale disk on purpose. */
  allowsSecondHistory = false
  readonly #world: World
  readonly #lines: Line[] = []

  constructor(world: World) {
    this.#world = world
  }

  forIncarnation(incarnation: Incarnation): Logger {
    return this.#scoped(incarnation, '')
  }

  /** The last lines, oldest first. */
  tail(): readonly string[] {
    return this.#lines.map((line) => {
      const fields = Object.entries(line.fields ?? {}).map(([name, value]) => ` ${name}=${value}`)
      const at = line.timeMs.toFixed(3).padStart(12)
      return `${at} node ${line.node}.${line.incarnation} ${line.level} ${line.scope}: ${line.message}${fields.join('')}`
    })
  }

  #scoped(incarnation: Incarnation, scope: string): Logger {
    return {
      log: (level, message, fields) => {
        if (!incarnation.alive) return
        const { node, number } = incarnation
        this.#lines.push({ timeMs: this.#world.nowMs, node, incarnation: number, level, scope, message, fields })
        if (message === REJECTION_LINE && !this.allowsSecondHistory)
          this.#world.fail(new SecondHistory(`node ${node}: ${fields?.['problem']}`))
        if (this.#lines.length > 2 * LINES_MAX) this.#lines.splice(0, LINES_MAX)
      },
      scope: (name) => this.#scoped(incarnation, scope === '' ? name : `${scope}.${name}`),
    }
  }
}
