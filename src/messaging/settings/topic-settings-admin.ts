// SPDX-License-Identifier: Apache-2.0
// Serves the topic settings that are stored in the cluster.
import { must } from '#base/assert'
import type { Effect } from '#contract/change/effect'
import type { TopicEntry } from '#contract/client/topic-settings-client'
import { type ApiRoute, firstOf, withField } from '#contract/http/route'
import type { ChangeRequest, ItemPlan } from '#contract/resource/binding'
import { sortedTable } from '#contract/resource/fields'
import type { ItemOf } from '#contract/resource/resource'
import { resourceRoutes } from '#contract/resource/resource-routes'
import { TOPIC_SETTINGS } from '#contract/resource/topic-settings'
import type { LossEstimator } from './loss-estimator.ts'
import type { TopicEditor } from './topic-editor.ts'

const itemOf = ({ name, order, table }: TopicEntry) => ({ name, order, settings: sortedTable(table, 'filter') })

const entryOf = ({ name, order, settings }: ItemOf<typeof TOPIC_SETTINGS>): TopicEntry => ({ name, order, table: settings })

const inSettings = <T>(part: () => T | Promise<T>): Promise<T> => withField('body.settings', async () => await part())

/** A meta-only node has neither effects nor an estimator. */
export function topicSettingsRoutes(editor: TopicEditor, estimator?: LossEstimator): readonly ApiRoute[] {
  const describe = async (effects: readonly Effect[], isDryRun = false) => (await estimator?.describe(effects, isDryRun)) ?? []
  const plan = async (
    name: string,
    entry: TopicEntry | undefined,
    { options: { force: isForced = false } }: ChangeRequest<typeof TOPIC_SETTINGS>,
  ): Promise<ItemPlan<TopicEntry>> => {
    const effects = await inSettings(() => editor.review([{ name, entry }], isForced))
    return {
      effects: ({ isDryRun }) => describe(effects(), isDryRun),
      commit: (precondition) => inSettings(() => editor.apply([{ name, entry, precondition }], { isForced, ...(entry && { describe }) })),
    }
  }
  return resourceRoutes(TOPIC_SETTINGS, {
    all: () => editor.list(),
    find: async ({ name }) => (await editor.list()).find((entry) => entry.name === name),
    itemOf,
    list: async ({ limit }) => firstOf(await editor.list(), limit, itemOf),
    check: async (item) => {
      await inSettings(() => editor.check(entryOf(item)))
      return itemOf(entryOf(item))
    },
    merge: async ({ name, order, settings = {} }) => itemOf(await inSettings(() => editor.merged({ name, order, settings }))),
    plan: (item, _current, request) => plan(item.name, entryOf(item), request),
    planDeletion: ({ name }, request) => plan(name, undefined, request),
    planAll: async (edits) => {
      const changes = edits.map(({ item, current, precondition }) => ({
        name: must(item ?? current, 'an edit has an item or deletes one').name,
        entry: item && entryOf(item),
        precondition,
      }))
      const effects = await inSettings(() => editor.review(changes))
      return { effects: ({ isDryRun }) => describe(effects(), isDryRun), commit: () => editor.applyAll(changes) }
    },
  })
}
