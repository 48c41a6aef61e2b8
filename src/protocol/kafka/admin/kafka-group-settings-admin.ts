// SPDX-License-Identifier: Apache-2.0
// Serves the configs of groups, with the checks and the table of IncrementalAlterConfigs.
import { type ApiRoute, firstOf, invalidField } from '#contract/http/route'
import type { Row } from '#contract/resource/binding'
import { KAFKA_GROUP_SETTINGS } from '#contract/resource/kafka-group-settings'
import { resourceRoutes } from '#contract/resource/resource-routes'
import { Refusal } from '../topic/refusal.ts'
import type { GroupOverrides, GroupSettings } from '../topic/setting/group-settings.ts'
import { changesOf, conditionalCommit, sortedByName, throwIfRefused } from './refusals.ts'

type Stored = Row<GroupOverrides>

const itemOf = ([group, settings]: Stored) => ({ group, settings: sortedByName(settings) })

export function kafkaGroupSettingsRoutes(groups: GroupSettings): readonly ApiRoute[] {
  const all = async (): Promise<readonly Stored[]> => {
    await groups.upToDate()
    return [...groups.overrides].sort(([a], [b]) => (a < b ? -1 : 1))
  }
  const plan = (group: string, settings: Parameters<typeof changesOf>[0]) => ({
    commit: conditionalCommit<Stored>((refusalOf) =>
      groups.alter(group, changesOf(settings), {
        validateOnly: false,
        replacesAll: true,
        precondition: (stored) => refusalOf(stored && [group, stored]),
      }),
    ),
  })
  return resourceRoutes<typeof KAFKA_GROUP_SETTINGS, Stored>(KAFKA_GROUP_SETTINGS, {
    all,
    find: async ({ group }) => {
      await groups.upToDate()
      const settings = groups.overrides.get(group)
      return settings && [group, settings]
    },
    itemOf,
    list: async ({ limit }) => firstOf(await all(), limit, itemOf),
    check: ({ group, settings }) => {
      const ofName = groups.overridesAfter(group, {}, [])
      if (ofName instanceof Refusal) throw invalidField('body.group', ofName.message)
      if (Object.keys(settings).length === 0) throw invalidField('body.settings', 'must not be empty')
      return itemOf([group, throwIfRefused(groups.overridesAfter(group, {}, changesOf(settings)))])
    },
    plan: ({ group, settings }) => plan(group, settings),
    planDeletion: ([group]) => plan(group, {}),
  })
}
