// SPDX-License-Identifier: Apache-2.0
// The thread in which searches parse payloads and evaluate expressions. A failure here ends the thread, and with it one request.
import { parentPort } from 'node:worker_threads'
import { Sieve, type SieveJob } from '#search'

// Each payload that is no JSON, or lacks a field, makes an error. Its stack would cost more than all the rest.
Error.stackTraceLimit = 0
const sieve = new Sieve(async () => (await import('#contract/record/message-properties')).decodeMessageProperties)
parentPort?.on('message', (job: SieveJob) => void sieve.run(job).then((result) => parentPort?.postMessage(result)))
