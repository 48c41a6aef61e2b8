// SPDX-License-Identifier: Apache-2.0
// Checks that topics are in the stripes where the previous release has put them, and where it would look after a rollback. A run has no
// messages from that release, so its clients would not notice a hashing that is wrong from the start.
import type { EngineClient } from '#contract/client/engine-client'
import { PageReader } from '#contract/client/page-reader'
import { topicHash } from '../../../src/engine/log/topic/topic-hash.ts'
import { SimFailure } from '../world/world.ts'
import { hashingOf, type Upgrade } from './installation.ts'

const READ_BYTES = 1 << 20
const SAMPLE_TOPICS = Array.from({ length: 16 }, (_, at) => `$sample/${at}`)

export class StripeViolation extends SimFailure {
  readonly checker = 'stripe'
}

/** Hashing by key takes the group and the edge node of a Sparkplug topic. */
function hashedPartOf(topic: string, upgrade: Upgrade): string {
  const [root, group, , node] = topic.split('/')
  return root === 'spBv1.0' && hashingOf(upgrade) === 'key' ? `${group}/${node}` : topic
}

/** Nodes of the previous release must pick the same memory log, or their subscribers miss messages. No filter of a run matches `$` topics. */
export function checkMemoryLogs(engine: EngineClient, upgrade: Upgrade, isCluster: boolean): void {
  const logs = engine.logs().filter(({ storage, model }) => storage === 'memory' && model === 'shared')
  const isSpread = isCluster && hashingOf(upgrade) === 'name'
  for (const topic of SAMPLE_TOPICS) {
    const [log, expected] = [engine.logOf('memory', topic), logs[isSpread ? topicHash(topic) % logs.length : 0]?.id]
    if (log !== expected) throw new StripeViolation(`${topic} goes to the memory log ${log}, but the previous release uses ${expected}`)
  }
}

/** Reads the initial set of stripes. A split keeps the remainder of a stripe's index. */
export async function checkStripes(engine: EngineClient, upgrade: Upgrade): Promise<void> {
  const { initialCount } = engine.lineage
  for (const { id: log, index = log, model, storage, set, holdsQueues, holdsPartitions } of engine.logs()) {
    if (model !== 'shared' || storage === 'memory' || set !== undefined || holdsQueues || holdsPartitions) continue
    for (let from = 0, atEnd = false; !atEnd; ) {
      const page = await engine.read({ log, from, filters: ['#'], bytesMax: READ_BYTES })
      for (const reader = new PageReader(page.batches); reader.next(from); ) {
        const stripe = topicHash(hashedPartOf(reader.topic, upgrade)) % initialCount
        if (stripe === index % initialCount) continue
        throw new StripeViolation(`${reader.topic} is in log ${log}, but the previous release has it in stripe ${stripe}`)
      }
      ;({ next: from, atEnd } = page)
    }
  }
}
