// SPDX-License-Identifier: Apache-2.0
// DescribeConfigs, of topics, of groups and of this broker.
import { inTurns, mapInTurns } from '#base/async/turns'
import { api } from '../../codec/api.ts'
import { bool, int8, int16, int32, list, nullableArray, nullableString, string } from '../../codec/field.ts'
import { type Caller, type Service, serve } from '../../service.ts'
import { authorizeNodes, notAuthorized, orTimeout, Refusal, unknownTopic } from '../refusal.ts'
import { type DescribedSetting, SOURCE } from '../setting/setting-describer.ts'
import { checkName } from '../topic-changes.ts'
import type { TopicDeps } from '../topic-deps.ts'
import { errorOf } from './outcomes.ts'
import { brokerSettings, groupSettings, keyOfResource, RESOURCE, type Resource, unknownResource } from './resource.ts'

export const DESCRIBE_CONFIGS = api(
  { name: 'DescribeConfigs', key: 32, versions: [0, 4], flexibleFrom: 4 },
  {
    resources: list({ type: int8, name: string, keys: nullableArray(string).or(null) }),
    wantsSynonyms: bool.since(1, false),
    wantsDocumentation: bool.since(3, false),
  },
  {
    throttleMs: int32.or(0),
    resources: list({
      error: int16,
      message: nullableString,
      type: int8,
      name: string,
      settings: list({
        name: string,
        value: nullableString,
        isReadOnly: bool,
        isDefault: bool.until(0, false),
        source: int8.since(1, -1),
        isSensitive: bool.or(false),
        synonyms: list({ name: string, value: nullableString, source: int8 }).since(1, []),
        type: int8.since(3, 0),
        documentation: nullableString.since(3, null),
      }),
    }),
  },
)

export const describeConfigsService = (deps: TopicDeps): Service =>
  serve(DESCRIBE_CONFIGS, async ({ resources, wantsSynonyms, wantsDocumentation }, { caller }) => {
    const { clock } = deps.context.ports
    const distinct = new Map<string, (typeof resources)[number]>()
    await inTurns(clock, resources, (resource) => void distinct.set(keyOfResource(resource), resource))
    const wanted = [...distinct.values()]
    // Tools read back what they have just set through another node. Without the metadata they get what this node knows.
    const caughtUp = wanted.some(({ type }) => type === RESOURCE.topic) ? await orTimeout(deps.topics.upToDate()) : undefined
    if (wanted.some(({ type }) => type === RESOURCE.group)) await orTimeout(deps.groupSettings.upToDate())
    return {
      resources: await mapInTurns(clock, wanted, ({ type, name, keys }) => {
        const outcome = settingsOf(deps, caller, { type, name }) ?? caughtUp ?? unknownTopic(name)
        const named = new Set(keys)
        const shown = outcome instanceof Refusal ? [] : outcome.filter((setting) => named.size === 0 || named.has(setting.name))
        const settings = shown.map((setting) => ({
          ...setting,
          isDefault: setting.source === SOURCE.builtIn,
          synonyms: wantsSynonyms ? setting.synonyms : [],
          documentation: wantsDocumentation ? setting.documentation : null,
        }))
        return { ...errorOf(outcome), type, name, settings }
      }),
    }
  })

/** Undefined for a topic that this node does not know. */
function settingsOf(deps: TopicDeps, caller: Caller, { type, name }: Resource): readonly DescribedSetting[] | Refusal | undefined {
  if (type === RESOURCE.broker) return brokerSettings(deps, caller, name)
  if (type === RESOURCE.group) return groupSettings(deps, caller, name)
  if (type === RESOURCE.brokerLogger) return authorizeNodes(deps.context) ?? []
  if (type !== RESOURCE.topic) return unknownResource(type)
  const topic = deps.topics.byName(name)
  const refusal = checkName(name) ?? (caller.permissions.can('describeConfigs', 'topic', name, topic?.filter) ? undefined : notAuthorized())
  return (
    refusal ??
    (topic && deps.settings.ofTopic(topic.settings, topic.isInternal ?? topic.filter !== undefined, deps.topics.defaultsOf(topic)))
  )
}
