// SPDX-License-Identifier: Apache-2.0
import { it } from 'node:test'
import { FreshSeeds, isSmallCluster } from '../fresh-seeds.ts'
import { KafkaSimulation, SharedKafkaSimulation } from './kafka-simulation.ts'
import { runScriptedTransactions } from './scripted-transactions.ts'

const seeds = new FreshSeeds(import.meta.url)

const create = (seed: number) => new KafkaSimulation({ seed })
const isSingleNode = ({ configuration }: Pick<KafkaSimulation, 'configuration'>): boolean => configuration.cluster.voters === 1
const isCluster: typeof isSingleNode = ({ configuration }) => isSmallCluster(configuration.cluster)

for (const [layout, where] of Object.entries({ 'one node': isSingleNode, 'a cluster': isCluster })) {
  it(`${layout}: Kafka transactions process every input exactly once under faults`, () =>
    seeds.reach(create, ['kafka.transformed'], { where }))

  it(`${layout}: shared partitions keep dense offsets under faults, and lose only trimmed and deleted records`, () =>
    seeds.reach((seed: number) => new SharedKafkaSimulation({ seed }), ['kafka.transformed', 'kafka.shared.trimmed'], { where }))

  for (const protocol of ['classic', 'kip890'] as const)
    it(`${layout}, ${protocol}: of committed, aborted, late and fenced transactions, only the committed ones are read`, () => {
      const scripted = (seed: number) => {
        const simulation = create(seed)
        return {
          configuration: simulation.configuration,
          run: () => simulation.runScript((context) => runScriptedTransactions(context, protocol)),
        }
      }
      const probes = [`${protocol}.committed`, `${protocol}.aborted`, 'fenced', 'late-request'].map((probe) => `kafka.${probe}`)
      return seeds.reach(scripted, probes, { where })
    })
}

it('a seed with Kafka clients gives the same run twice', () => seeds.repeat(create))
