// SPDX-License-Identifier: Apache-2.0
// Tells operators which log holds each partition of a topic or view.
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Locator } from '#contract/client/cluster/replica-directory'
import type { Topics } from '../topic/topics.ts'

export const kafkaLocator =
  (topics: Topics): Locator =>
  async ({ name }) => {
    if (topics.byName(name) === undefined) await topics.upToDate().catch(ignoreFailure)
    const topic = topics.byName(name)
    if (topic === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no Kafka topic '${name}'`)
    const logOf = (partition: number) => (topic.isInMemory ? undefined : topics.logOf(topic, partition))
    return { length: topic.partitionCount, at: (partition) => ({ log: logOf(partition), partition, isCurrent: true }) }
  }
