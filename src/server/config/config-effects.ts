// SPDX-License-Identifier: Apache-2.0
// Previews runtime overrides. Files may differ by role, so each effect is described by the nodes that act on its key (D-2711).
import { isListenerKey, type RuntimeValues } from '#base/config/runtime-keys'
import { accessEffects } from '#contract/change/access-effects'
import type { ConfigChange, ConfigPreview, ResolveConfig } from '#contract/change/config-change'
import type { Effect, EffectKind } from '#contract/change/effect'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { PreviewContext } from '#contract/http/preview'
import { DEFAULT_KEYS } from '#contract/topic/policy-inputs'
import { AGREED_KEYS, isEngine, type LimitKey, type ListKey } from './agreed-keys.ts'
import type { ProposedValues } from './runtime-config.ts'

/** What a lower value does, for the agreed keys for which that is not simply an earlier deletion. */
const CONSEQUENCES: Readonly<Record<string, readonly [EffectKind, string]>> = {
  'engine.retention.change_hold': ['data-loss', 'the side effects of later changes act sooner'],
  'engine.default_replicas': ['fewer-copies', 'messages have fewer replicas'],
  'engine.default_copies': ['fewer-copies', 'messages have fewer copies'],
  'mqtt.session_expiry_max': ['backlog-loss', 'offline sessions expire sooner, with their backlogs'],
  'mqtt.shared_persistent': ['backlog-loss', 'shared subscriptions lose their backlogs with their last member'],
  'mqtt_offline_message.max_age': ['backlog-loss', 'offline sessions skip more messages'],
  'mqtt_offline_message.max_messages': ['backlog-loss', 'offline sessions skip more messages'],
  'kafka.offsets_retention': ['backlog-loss', 'idle groups lose their offsets sooner'],
  'kafka.transactional_id_expiry': ['data-loss', 'idle transactional ids are forgotten sooner'],
  'rocketmq.transaction_timeout': ['data-loss', 'undecided half messages are discarded sooner'],
}

type Queries = { effects(values: RuntimeValues, paths: readonly string[]): Promise<{ isEngine: boolean; effects: readonly Effect[] }> }

export class ConfigEffects {
  readonly #resolve: ResolveConfig
  readonly #ofMessages: ConfigPreview | undefined
  readonly #nodes: ClusterQueryClient<Queries>

  /** `ofMessages` describes the effects on topics and tenants. Only an engine's is used. */
  constructor(resolve: ResolveConfig, nodes: ClusterQueries, ofMessages: ConfigPreview | undefined) {
    this.#resolve = resolve
    this.#ofMessages = ofMessages
    this.#nodes = nodes.share<Queries>('configEffects', {
      effects: async (values, paths) => {
        const change = { ...(await resolve(values)), paths }
        return { isEngine: isEngine(change.after), effects: await this.#ofRoles(change) }
      },
    })
  }

  async of(proposed: ProposedValues, estimate: PreviewContext['estimate']): Promise<readonly Effect[]> {
    return [...(await this.#ofNodes(proposed, estimate)), ...listenerEffects(proposed)]
  }

  async #ofNodes({ values, paths }: ProposedValues, estimate: PreviewContext['estimate']): Promise<readonly Effect[]> {
    if (paths.length === 0) return []
    const change = { ...(await this.#resolve(values)), paths }
    const { before, after } = change
    if (isEngine(after) && after.roles.includes('broker')) return await this.#ofRoles(change)
    const gathered = await estimate(this.#nodes.all('effects', [values, paths]))
    const answers = gathered?.answers.map(({ value }) => value) ?? []
    // Without an engine's answer, this node's own file has to stand in.
    const effects = answers.some((answer) => answer.isEngine)
      ? answers.flatMap((answer) => answer.effects)
      : [...AGREED_KEYS.flatMap((key) => keyEffects(key, change)), ...accessEffects(before, after)]
    return [...new Map(effects.map((effect) => [effect.message, effect])).values()]
  }

  async #ofRoles(change: ConfigChange): Promise<readonly Effect[]> {
    const { before, after } = change
    const keys = AGREED_KEYS.filter((key) => key.kind === 'limit' && key.isVoter(after) && !Object.values(DEFAULT_KEYS).includes(key.path))
    const ofMessages = isEngine(after) ? await this.#ofMessages?.(change) : undefined
    return [...(ofMessages ?? []), ...keys.flatMap((key) => keyEffects(key, change)), ...accessEffects(before, after)]
  }
}

const listenerEffects = ({ values: { values }, paths }: ProposedValues): readonly Effect[] =>
  paths
    .filter((path) => isListenerKey(path) && values[path] !== undefined)
    .map((path) => ({
      kind: 'notice',
      message: `every node gets the same ${path} at its next start, whatever its file says; if nodes need different values, unset it and use their files`,
    }))

function keyEffects(key: LimitKey | ListKey, { before, after, paths }: ConfigChange): readonly Effect[] {
  if (!paths.includes(key.path)) return []
  if (key.kind === 'list')
    return [
      { kind: 'data-loss', message: `the [[${key.path}]] tables are replaced, and no engine said in time whether that deletes messages` },
    ]
  const [was, is] = [key.read(before), key.read(after)]
  if (is === 0 || (was !== 0 && is >= was)) return []
  const [kind, consequence] = CONSEQUENCES[key.path] ?? ['data-loss', 'stored records are deleted sooner']
  return [{ kind, message: `${key.path} changes from ${key.format(was)} to ${key.format(is)}, so ${consequence}` }]
}
