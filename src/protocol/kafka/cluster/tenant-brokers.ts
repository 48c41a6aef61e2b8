// SPDX-License-Identifier: Apache-2.0
// A tenant's view of the live brokers. Every broker serves every tenant, so the heartbeats of `default` do for all of them.
import type { Component } from '#base/component'
import type { Caller } from '../service.ts'
import type { BrokerAddress, Brokers, ListedBrokers } from './brokers.ts'
import type { LiveBrokers } from './live-brokers.ts'

export class TenantBrokers implements Brokers, Component {
  readonly name = 'kafka brokers'
  readonly self: number
  readonly #brokers: LiveBrokers
  readonly #watchers: (() => void)[] = []

  constructor(brokers: LiveBrokers) {
    this.self = brokers.self
    this.#brokers = brokers
  }

  get clusterId(): string {
    return this.#brokers.clusterId
  }

  get live(): readonly number[] {
    return this.#brokers.live
  }

  get workers(): ReadonlyMap<number, readonly number[]> {
    return this.#brokers.workers
  }

  get missedAtMs(): number {
    return this.#brokers.missedAtMs
  }

  check(nodes: readonly number[]): Promise<void> {
    return this.#brokers.check(nodes)
  }

  withListener(name: string): ListedBrokers {
    return this.#brokers.withListener(name)
  }

  addressesFor(caller: Caller): readonly BrokerAddress[] {
    return this.#brokers.addressesFor(caller)
  }

  rackOf(node: number): string | undefined {
    return this.#brokers.rackOf(node)
  }

  pick(key: string): number {
    return this.#brokers.pick(key)
  }

  watch(changed: () => void): void {
    this.#watchers.push(changed)
  }

  /** Only the node's listeners open and close, and `default` announces that. */
  async announce(): Promise<void> {}

  async start(): Promise<void> {
    this.#brokers.watch(this.#onChanged)
  }

  async stop(): Promise<void> {
    this.#brokers.unwatch(this.#onChanged)
  }

  readonly #onChanged = (): void => {
    for (const changed of this.#watchers) changed()
  }
}
