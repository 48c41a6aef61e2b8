// SPDX-License-Identifier: Apache-2.0
// Runs seeds of clusters that serve MQTT clients, and tells of a failure so that it can be repeated.
import { explain, failureOf, kindOf } from '../../failure.ts'
import { addReached, type Reached, reachedLine } from '../../reached.ts'
import type { ClusterArguments } from '../cluster-main.ts'
import { kindsOf, minimized, type Reduction } from '../minimize.ts'
import { type BrokerOptions, type BrokerResult, BrokerSimulation } from './broker-simulation.ts'
import { BROKER_STORIES } from './story/stories.ts'
import type { BrokerStory } from './story/story.ts'
import { StorySimulation } from './story/story-simulation.ts'

/** Of so many seeds one plays a story as well. */
const STORY_SHARE = 3

export interface BrokerArguments extends ClusterArguments {
  /** Nothing but the stories with this in their names, all with each seed. */
  readonly story: string | undefined
  /** Runs in which an operator changes the cluster, and no stories. */
  readonly scales: boolean
  readonly drawsRoles: boolean
}

/** The exit code of the command. */
export async function runBrokerClusters(given: BrokerArguments): Promise<number> {
  const { from, count, hash, minimize, brief, tailLines, story: named, scales, drawsRoles } = given
  if (named !== undefined) return playStories(named, given)
  const totals = { events: 0, published: 0, deliveries: 0, stored: 0, virtualMs: 0 }
  const reached: Reached = new Map()
  const startedMs = Date.now()
  for (let seed = from; seed < from + count; seed++) {
    const options = { seed, scales, drawsRoles }
    let result: BrokerResult
    try {
      result = await new BrokerSimulation(options).run()
    } catch (error) {
      if (brief) process.stdout.write(`found ${seed} ${kindOf(error)}\n`)
      else await tell(minimize ? await smallest(options, error) : options, tailLines, error)
      return 1
    }
    const story = scales ? undefined : storyOf(seed)
    if (story !== undefined && !(await play(seed, story, brief, tailLines))) return 1
    if (hash) process.stdout.write(`brokers ${seed} hash ${result.hash}\n`)
    totals.events += result.events
    totals.published += result.published
    totals.deliveries += result.deliveries
    totals.stored += result.stored
    totals.virtualMs += result.virtualMs
    addReached(reached, [...result.faults, ...result.probes])
  }
  if (hash) return 0
  const seconds = (Date.now() - startedMs) / 1000
  const { user, system } = process.cpuUsage()
  const { events, published, deliveries, stored } = totals
  const done = `${events} events, ${published} messages, ${stored} stored, ${deliveries} deliveries in ${seconds.toFixed(1)} s`
  const cost = `${((user + system) / 1e6 / count).toFixed(1)} s of processor time each`
  process.stdout.write(`all ${count} clusters of brokers passed: ${done} (${cost})\n`)
  process.stdout.write(reachedLine(reached))
  return 0
}

function storyOf(seed: number): BrokerStory | undefined {
  return seed % STORY_SHARE === 0 ? BROKER_STORIES[(seed / STORY_SHARE) % BROKER_STORIES.length] : undefined
}

async function playStories(named: string, { from, count, brief, tailLines }: ClusterArguments): Promise<number> {
  const stories = BROKER_STORIES.filter(({ name }) => name.includes(named))
  for (let seed = from; seed < from + count; seed++) for (const story of stories) if (!(await play(seed, story, brief, tailLines))) return 1
  process.stdout.write(`${stories.length} stories passed with ${count} seeds\n`)
  return stories.length === 0 ? 2 : 0
}

/** False after a failure, which has been told. */
async function play(seed: number, story: BrokerStory, brief: boolean, tailLines: number): Promise<boolean> {
  const failure = await failureOf(new StorySimulation({ seed, story }))
  if (failure === undefined) return true
  if (brief) process.stdout.write(`found ${seed} ${kindOf(failure)}: ${story.name}\n`)
  else {
    const again = new StorySimulation({ seed, story, recording: true })
    await explain(failure, {
      again,
      name: `story ${seed}, ${story.name},`,
      repeat: `--story '${story.name}' --seed ${seed}`,
      tailLines,
      sameBy: kindOf,
    })
  }
  return false
}

/** The smallest run that fails in the same way. */
async function smallest(whole: BrokerOptions, failure: unknown): Promise<BrokerOptions> {
  const { faults, workload } = new BrokerSimulation(whole).configuration
  const isSame = async (reduction: Reduction): Promise<boolean> =>
    kindOf(await failureOf(new BrokerSimulation({ ...whole, ...reduction }))) === kindOf(failure)
  return { ...whole, ...(await minimized(kindsOf(faults), workload.durationMs, isSame)) }
}

/** The same run again, with its trace. */
const tell = (options: BrokerOptions, tailLines: number, error: unknown): Promise<void> =>
  explain(error, {
    again: new BrokerSimulation({ ...options, recording: true }),
    name: `cluster of brokers ${options.seed}`,
    repeat: `${options.scales === true ? '--scaling' : '--brokers'}${options.drawsRoles === true ? '' : ' --fixed-roles'} --seed ${options.seed}${options.without === undefined ? '' : ' --minimize'}`,
    tailLines,
    sameBy: kindOf,
  })
