// SPDX-License-Identifier: Apache-2.0
// Seeded configurations over a few topic levels, and every topic that can tell their filters apart.
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { inputsOf } from '#contract/topic/policy-inputs'
import { TopicPolicy } from '#contract/topic/topic-policy'
import type { SimRandom } from '../../../sim/world/random.ts'

const AGES = ['1h', '3d', '30d']
const below = (parents: readonly string[]): readonly string[] =>
  parents.flatMap((parent) => ['a', 'b', 'z'].map((level) => `${parent}/${level}`))

export const ROOTS = ['a', 'b', 'z', '$s']
export const TOPICS = [...ROOTS, ...below(ROOTS), ...below(below(ROOTS))]

export function drawFilter(random: SimRandom): string {
  if (random.chance(0.1)) return '#'
  const second = random.pick(['', '/a', '/b', '/+'])
  return random.pick(['a', 'a', 'b', '+', '+', '$s']) + second + random.pick(['', '/#'])
}

export function drawConfig(random: SimRandom, mayInherit: boolean): Config {
  const some = (values: Readonly<Record<string, readonly unknown[]>>) =>
    Object.fromEntries(Object.entries(values).flatMap(([key, choices]) => (random.chance(0.4) ? [[key, random.pick(choices)]] : [])))
  const drawRow = (filter: string) => ({
    filter,
    ...random.pick<object>([
      some({ storage: ['memory', 'rocksdb', 'segment'], max_bytes: ['16MiB'], offline: [false] }),
      { archive: random.pick(['cold', 'deep']), ...random.pick([{}, { keep_local: '2h' }, { storage: 'external' }]) },
    ]),
    ...random.pick([{}, { replicas: 5 }, { replicas: 1, copies: 1 }]),
    ...some({ max_age: AGES, model: ['independent', 'shared'], max_qos: [0, 1], max_messages: [5], message_expiry: AGES, schema: ['s'] }),
    ...(mayInherit && some({ inherit: [true] })),
  })
  const table = {
    topic: [...new Set(Array.from({ length: random.range(0, 5) }, () => drawFilter(random)))].map(drawRow),
    archive: ['cold', 'deep'].map((name) => ({ name, type: 'directory', path: `/${name}`, ...some({ max_age: [...AGES, 'never'] }) })),
    engine: { retention: some({ max_age: AGES, max_bytes: ['1GiB'] }), ...some({ default_model: ['independent'], default_replicas: [1] }) },
    kafka: { topic: [{ name: 'view', filter: drawFilter(random) }] },
  }
  const outcome = loadConfig({ file: { name: 'config.toml', text: '', table } })
  return outcome.kind === 'loaded' ? outcome.config : drawConfig(random, mayInherit)
}

export const archivesOf = ({ archive }: Config) =>
  archive.map(({ name, maxAge = Number.POSITIVE_INFINITY }) => ({ name, maxAgeMs: maxAge }))

export const policyOf = (config: Config): TopicPolicy => new TopicPolicy(inputsOf(config, archivesOf(config)))
