// SPDX-License-Identifier: Apache-2.0
// A node's lifecycle: components start in order and stop in reverse order.

import { assert } from '#base/assert'
import { collectRisks } from '#base/compatibility/rollback-risk'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { messageOf } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'

/** Shutdown deadline. Container runtimes send SIGKILL after 10 s. */
export const STOP_MS_MAX = 9_500

export type StopOutcome =
  | { readonly kind: 'clean' }
  /** Some components failed to stop or timed out, so their pending writes may not be durable. */
  | { readonly kind: 'unclean'; readonly problems: readonly string[] }

export class Node {
  readonly #clock: Clock
  readonly #logger: Logger
  #components: readonly Component[] = []
  /** The number of components, from the first, that have started or are starting. */
  #startedCount = 0
  #state: 'starting' | 'running' | 'stopping' = 'starting'
  #starting: Promise<void> = Promise.resolve()
  #stopping: Promise<StopOutcome> | undefined
  /** What the shutdown is waiting for, for the timeout message. */
  #stoppingName = 'the start'

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger.scope('node')
  }

  /**
   * Starts the components one after another. On a failure, stops those already started and rejects. Returns 'stopped' if `stop` was
   * called meanwhile.
   */
  async start(components: readonly Component[]): Promise<'running' | 'stopped'> {
    assert(this.#components.length === 0, 'a node starts once')
    this.#components = components
    this.#starting = this.#startAll()
    try {
      await this.#starting
    } catch (error) {
      await this.stop()
      throw error
    }
    return this.#state === 'running' ? 'running' : 'stopped'
  }

  /** Stops what was started, in reverse. Takes at most STOP_MS_MAX; never rejects. Repeated calls share one stop. */
  stop(): Promise<StopOutcome> {
    if (this.#state === 'starting') this.#components[this.#startedCount - 1]?.interrupt?.()
    this.#state = 'stopping'
    this.#stopping ??= this.#stopInTime()
    return this.#stopping
  }

  /** Applies a configuration to the components in start order. Returns their errors and never rejects. */
  async reload(config: Config): Promise<readonly string[]> {
    const problems: string[] = []
    const excluded = new Set(this.#components.map(({ reloadsInsteadOfNode }) => reloadsInsteadOfNode))
    for (const component of this.#components.filter((one) => !excluded.has(one))) {
      if (this.#state !== 'running') break
      try {
        await component.reload?.(config)
      } catch (error) {
        problems.push(`${component.name}: ${messageOf(error)}`)
      }
    }
    return problems
  }

  /** Why the node cannot serve, one reason for each component; empty when it can. */
  unready(): readonly string[] {
    if (this.#state === 'running') return this.#reasons(this.#components)
    // The component that is starting, or one before it, may know what the node waits for.
    const started = this.#state === 'starting' ? this.#components.slice(0, this.#startedCount) : []
    return [`node: ${this.#state}`, ...this.#reasons(started)]
  }

  #reasons(components: readonly Component[]): readonly string[] {
    return components.flatMap((component) => {
      const reason = component.unready?.()
      return reason === undefined ? [] : [`${component.name}: ${reason}`]
    })
  }

  /** Conditions that need an operator's attention but do not affect readiness. */
  warnings(): readonly string[] {
    return this.#components.flatMap((component) => (component.warnings?.() ?? []).map((warning) => `${component.name}: ${warning}`))
  }

  rollbackRisks(): Promise<readonly string[]> {
    return collectRisks(this.#clock, this.#components)
  }

  /** Where the node listens. */
  addresses(): readonly string[] {
    return this.#components.flatMap((component) => component.addresses?.() ?? [])
  }

  async #startAll(): Promise<void> {
    for (const component of this.#components) {
      if (this.#state === 'stopping') return
      this.#startedCount += 1
      await component.start()
      this.#logger.log('debug', 'started', { component: component.name })
    }
    if (this.#state === 'starting') this.#state = 'running'
  }

  async #stopInTime(): Promise<StopOutcome> {
    const problems: string[] = []
    await new Promise<void>((resolve) => {
      const timer = this.#clock.after(STOP_MS_MAX, () => {
        problems.push(`${this.#stoppingName} did not stop within ${STOP_MS_MAX} ms`)
        resolve()
      })
      void this.#stopAll(problems).then(() => {
        timer.cancel()
        resolve()
      })
    })
    return problems.length === 0 ? { kind: 'clean' } : { kind: 'unclean', problems }
  }

  /** Continues past failures. A component whose start failed is also stopped, because it may hold resources. */
  async #stopAll(problems: string[]): Promise<void> {
    await Promise.allSettled([this.#starting])
    const started = this.#components.slice(0, this.#startedCount)
    for (const component of started) component.beginShutdown?.()
    for (const component of started.reverse()) {
      this.#stoppingName = component.name
      try {
        await component.stop()
        this.#logger.log('debug', 'stopped', { component: component.name })
      } catch (error) {
        problems.push(`${component.name}: ${messageOf(error)}`)
      }
    }
  }
}
