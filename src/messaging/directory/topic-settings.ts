// SPDX-License-Identifier: Apache-2.0
// Computes the effective topic settings: those stored in the cluster, then the [[topic]] tables of the config file. Applies them to
// every target at startup and on each change.
import type { Component } from '#base/component'
import { formatConfigError } from '#base/config/config-error'
import type { Config } from '#base/config/schema'
import { readTopicTable, type TopicRow } from '#base/config/topic-table'
import type { Logger } from '#base/port/logger'
import type { TopicEntry, TopicSettingsClient } from '#contract/client/topic-settings-client'

/** Receives the settings. The first row that matches a topic wins. */
export type TopicSettingsTarget = (topics: readonly TopicRow[]) => void

export class TopicSettings implements Component {
  readonly name = 'topic settings'
  readonly #client: Pick<TopicSettingsClient, 'watch'>
  readonly #logger: Logger
  readonly #targets: readonly TopicSettingsTarget[]
  #file: Config['topic']
  #stored: readonly TopicRow[] = []
  #refused: readonly string[] = []

  constructor(client: Pick<TopicSettingsClient, 'watch'>, logger: Logger, file: Config['topic'], targets: readonly TopicSettingsTarget[]) {
    this.#client = client
    this.#logger = logger.scope('storage')
    this.#file = file
    this.#targets = targets
  }

  async start(): Promise<void> {
    await this.#client.watch((entries) => this.#onEntries(entries))
  }

  async stop(): Promise<void> {}

  reload({ topic }: Config): void {
    this.#file = topic
    this.#apply()
  }

  /** Errors in settings stored by a version with different keys. */
  warnings(): readonly string[] {
    return this.#refused
  }

  #onEntries(entries: readonly TopicEntry[]): void {
    const results = entries.map(({ name, table }) => readTopicTable(name, table))
    this.#stored = results.flatMap((result) => (result.kind === 'read' ? [result.row] : []))
    const refused = results.flatMap((result) => (result.kind === 'refused' ? result.problems.map(formatConfigError) : []))
    for (const problem of refused) {
      if (!this.#refused.includes(problem)) this.#logger.log('error', 'topic settings that have no effect', { problem })
    }
    this.#refused = refused
    this.#apply()
  }

  #apply(): void {
    const topics = [...this.#stored, ...this.#file]
    for (const target of this.#targets) target(topics)
  }
}
