// SPDX-License-Identifier: Apache-2.0
// Previews runtime overrides. Files may differ by role, so each effect is described by the nodes that act on its key.
import { isListenerKey, type RuntimeValues } from '#base/config/runtime-keys'
import type { ConfigChange, ConfigPreviews, ResolveConfig } from '#contract/change/config-change'
import type { Effect } from '#contract/change/effect'
import { type ChangedKey, changedKeys, declaredEffects } from '#contract/change/key-effects'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { PreviewContext } from '#contract/http/preview'
import { AGREED_KEYS, isBroker, isEngine } from './agreed-keys.ts'
import type { ProposedValues } from './runtime-config.ts'

type Answer = { readonly isEngine: boolean; readonly isBroker: boolean; readonly effects: readonly Effect[] }

type Queries = { effects(values: RuntimeValues, paths: readonly string[]): Promise<Answer> }

export class ConfigEffects {
  readonly #resolve: ResolveConfig
  readonly #previews: ConfigPreviews | undefined
  readonly #nodes: ClusterQueryClient<Queries>

  constructor(resolve: ResolveConfig, nodes: ClusterQueries, previews: ConfigPreviews | undefined) {
    this.#resolve = resolve
    this.#previews = previews
    this.#nodes = nodes.share<Queries>('configEffects', {
      effects: async (values, paths) => await this.#ofRoles({ ...(await resolve(values)), paths }),
    })
  }

  async of(proposed: ProposedValues, estimate: PreviewContext['estimate']): Promise<readonly Effect[]> {
    return [...(await this.#ofNodes(proposed, estimate)), ...listenerEffects(proposed)]
  }

  async #ofNodes({ values, paths }: ProposedValues, estimate: PreviewContext['estimate']): Promise<readonly Effect[]> {
    if (paths.length === 0) return []
    const change = { ...(await this.#resolve(values)), paths }
    if (isEngine(change.after) && isBroker(change.after)) return (await this.#ofRoles(change)).effects
    const gathered = await estimate(this.#nodes.all('effects', [values, paths]))
    const answers = gathered?.answers.map(({ value }) => value) ?? []
    const heard = { engine: answers.some((answer) => answer.isEngine), broker: answers.some((answer) => answer.isBroker) }
    // This node's own file has to stand in for the roles that did not answer.
    const unheard =
      heard.engine && heard.broker ? [] : changedKeys(change.before, change.after, paths).flatMap((key) => standIn(key, heard))
    const effects = [...answers.flatMap((answer) => answer.effects), ...unheard]
    return [...new Map(effects.map((effect) => [effect.message, effect])).values()]
  }

  async #ofRoles(change: ConfigChange): Promise<Answer> {
    const { before, after, paths } = change
    const keys = changedKeys(before, after, paths).filter(
      ({ path }) => AGREED_KEYS.find((key) => key.path === path)?.isVoter(after) ?? true,
    )
    const ofTopics = isEngine(after) ? await this.#previews?.topics(change) : undefined
    const ofAccess = isBroker(after) && keys.some(({ risk }) => risk === 'access') ? await this.#previews?.access(change) : undefined
    const effects = [...(ofTopics ?? []), ...keys.flatMap(declaredEffects), ...(ofAccess ?? [])]
    return { isEngine: isEngine(after), isBroker: isBroker(after), effects }
  }
}

function standIn(key: ChangedKey, heard: Readonly<Record<'engine' | 'broker', boolean>>): readonly Effect[] {
  if (key.risk === 'topics' && !heard.engine)
    return [{ kind: 'data-loss', message: `${key.text}, and no engine said in time whether that deletes messages` }]
  if (key.risk === 'access' && !heard.broker)
    return [{ kind: 'access-widens', message: `${key.text}, and no broker said in time whether that widens access` }]
  return declaredEffects(key)
}

const listenerEffects = ({ values: { values }, paths }: ProposedValues): readonly Effect[] =>
  paths
    .filter((path) => isListenerKey(path) && values[path] !== undefined)
    .map((path) => ({
      kind: 'notice',
      message: `every node gets the same ${path} at its next start, whatever its file says; if nodes need different values, unset it and use their files`,
    }))
