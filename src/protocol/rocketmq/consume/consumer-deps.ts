// SPDX-License-Identifier: Apache-2.0
// What the methods of consumers share.
import type { LoopShare } from '#base/async/loop-share'
import type { Semaphore } from '#base/async/semaphore'
import type { PullScheduler } from '#messaging'
import type { RocketmqContext } from '../context.ts'
import type { Groups } from '../group/compose-groups.ts'
import type { ConsumerMetrics } from './consumer-metrics.ts'
import type { DeadLetters } from './dead-letters.ts'
import type { PulledMessages } from './pulled-messages.ts'

export interface ConsumerDeps extends RocketmqContext, Groups {
  readonly metrics: ConsumerMetrics
  readonly deadLetters: DeadLetters
  /** Limits the responses that are being read from logs. Connections account for a response only once it is written. */
  readonly reads: Semaphore
  /** Admits one large response per event-loop turn. */
  readonly largeResponses: LoopShare
  readonly pulls: PullScheduler<PulledMessages>
}
