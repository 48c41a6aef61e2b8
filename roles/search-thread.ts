// SPDX-License-Identifier: Apache-2.0
// Entry point of the thread that parses payloads and evaluates search expressions. A crash here fails only the current request.
import { parentPort } from 'node:worker_threads'
import { SearchEvaluator, type SearchJob } from '#search'

// Every payload that is not JSON or lacks a field raises an error, and capturing its stack would dominate the cost.
Error.stackTraceLimit = 0
const evaluator = new SearchEvaluator(async () => (await import('#contract/record/message-properties')).decodeMessageProperties)
parentPort?.on('message', (job: SearchJob) => void evaluator.run(job).then((result) => parentPort?.postMessage(result)))
