// SPDX-License-Identifier: Apache-2.0
// The route that compares the configurations of all nodes.
import * as z from 'zod'
import { isNodeSpecific } from '#base/config/runtime-keys'
import type { EffectiveSetting } from '#base/config/text/render'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { type ApiRoute, MISSING_NODES, missingIn, route } from '#contract/http/route'

const DIFFERENCES_MAX = 1000

/** Keys that differ by design, beyond those that cannot be set at run time. */
const EXPECTED_TO_DIFFER = /^(node_id|broker\.workers|\w+\.(port|tls_port|bind|advertised_\w+))$/

/** The roles that use a section. Every node uses the others. */
const SECTION_ROLES: readonly (readonly [RegExp, string])[] = [
  [/^meta\./, 'meta'],
  [/^(engine|archive|topic)\b/, 'engine'],
  [/^(broker|mqtt|mqtt_offline_message|kafka|amqp|rocketmq|connector|security|authentication|tls|tracing)\b/, 'broker'],
]

const DIFFERENCE = z
  .object({
    path: z.string().describe('"engine.retention.max_age"; "topic[0].filter" in a list.'),
    value: z.string().nullable().describe('Null if the table lacks the key.'),
    nodes: z.array(z.number().int()).describe('The nodes that have this value.'),
    agreed: z.string().optional().describe('The value that the cluster has agreed on, for a limit that deletes data.'),
  })
  .meta({ id: 'SettingDifference' })

interface NodeSettings {
  readonly roles: readonly string[]
  readonly settings: readonly Pick<EffectiveSetting, 'path' | 'value' | 'origin'>[]
}

interface Answer {
  readonly node: number
  readonly value: NodeSettings
}

export function differencesRoute(nodes: ClusterQueries, own: () => NodeSettings, agreed: () => ReadonlyMap<string, string>): ApiRoute {
  const service = nodes.share('settings', {
    list: async (): Promise<NodeSettings> => {
      const { roles, settings } = own()
      const comparable = settings.filter(({ path }) => !isNodeSpecific(path) && !EXPECTED_TO_DIFFER.test(path))
      return { roles, settings: comparable.map(({ path, value, origin }) => ({ path, value, origin })) }
    },
  })
  return route(
    {
      method: 'get',
      path: '/config/differences',
      tag: 'Configuration',
      summary: 'List the settings that differ between nodes, apart from addresses, ports and secrets',
      role: 'admin',
      reply: z.object({ data: z.array(DIFFERENCE).describe('One entry per key and value, at most 1,000.'), meta: z.object(MISSING_NODES) }),
    },
    async () => {
      const { answers, missing } = await service.all('list', [])
      return { data: findDifferences(answers, agreed()).slice(0, DIFFERENCES_MAX), meta: missingIn(missing) }
    },
  )
}

/** A node that omits a key counts only if one of its roles uses the key. */
export function findDifferences(answers: readonly Answer[], agreedValues: ReadonlyMap<string, string>): z.input<typeof DIFFERENCE>[] {
  const nodes = answers
    .map(({ node, value: { roles, settings } }) => ({ node, roles, settings: new Map(settings.map((one) => [one.path, one])) }))
    .sort((a, b) => a.node - b.node)
  return [...new Set(nodes.flatMap(({ settings }) => [...settings.keys()]))].flatMap((path) => {
    const role = SECTION_ROLES.find(([section]) => section.test(path))?.[1]
    const nodesByValue = new Map<string | null, number[]>()
    for (const { node, roles, settings } of nodes) {
      const { value = null, origin = 'default' } = settings.get(path) ?? {}
      if (origin !== 'default' || role === undefined || roles.includes(role))
        nodesByValue.set(value, [...(nodesByValue.get(value) ?? []), node])
    }
    const agreed = agreedValues.get(path)
    const values = [...nodesByValue]
      .map(([value, holders]) => ({ path, value, nodes: holders, ...(agreed !== undefined && { agreed }) }))
      .sort((a, b) => b.nodes.length - a.nodes.length)
    const expected = agreed ?? values[0]?.value
    return values.every(({ value }) => value === expected) ? [] : values
  })
}
