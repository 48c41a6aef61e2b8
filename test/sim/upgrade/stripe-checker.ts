// SPDX-License-Identifier: Apache-2.0
// Checks that topics are in the stripes where the previous release has put them, and where it would look after a rollback. A run has no
// messages from that release, so its clients would not notice a hashing that is wrong from the start.
import { releaseOf } from '#base/compatibility/releases'
import type { EngineClient } from '#contract/client/engine-client'
import { PageReader } from '#contract/client/page-reader'
import { topicHash } from '../../../src/engine/log/topic/topic-hash.ts'
import { SimFailure } from '../world/world.ts'
import type { Upgrade } from './installation.ts'

const READ_BYTES = 1 << 20

export class StripeViolation extends SimFailure {
  readonly checker = 'stripe'
}

/** 0.3.0 hashes the group and the edge node of a Sparkplug topic. */
function hashedPartOf(topic: string, previousVersion: number): string {
  const [root, group, , node] = topic.split('/')
  return root === 'spBv1.0' && releaseOf(previousVersion).topicHashing === 'key' ? `${group}/${node}` : topic
}

/** Reads the initial set of stripes. A split keeps the remainder of a stripe's index. */
export async function checkStripes(engine: EngineClient, { previousVersion }: Upgrade): Promise<void> {
  const { initialCount } = engine.lineage
  for (const { id: log, index = log, model, storage, set, holdsQueues, holdsPartitions } of engine.logs()) {
    if (model !== 'shared' || storage === 'memory' || set !== undefined || holdsQueues || holdsPartitions) continue
    for (let from = 0, atEnd = false; !atEnd; ) {
      const page = await engine.read({ log, from, filters: ['#'], bytesMax: READ_BYTES })
      for (const reader = new PageReader(page.batches); reader.next(from); ) {
        const stripe = topicHash(hashedPartOf(reader.topic, previousVersion)) % initialCount
        if (stripe === index % initialCount) continue
        throw new StripeViolation(`${reader.topic} is in log ${log}, but ${releaseOf(previousVersion).name} has it in stripe ${stripe}`)
      }
      ;({ next: from, atEnd } = page)
    }
  }
}
