// SPDX-License-Identifier: Apache-2.0
// Tells operators which logs hold the stored topics behind a RocketMQ topic.
import type { Locator } from '#contract/client/cluster/replica-directory'
import { RequestProblem } from '#contract/http/route'
import { StatusError } from '../status.ts'
import { resolveTopic, type TopicContext } from '../topic.ts'

export const rocketmqLocator =
  (context: TopicContext): Locator =>
  async ({ name, locateTopic }) => {
    try {
      return await locateTopic(resolveTopic(context, name).filter)
    } catch (error) {
      throw error instanceof StatusError ? new RequestProblem([{ field: 'path.name', message: error.message }]) : error
    }
  }
