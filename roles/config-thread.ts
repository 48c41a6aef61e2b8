// SPDX-License-Identifier: Apache-2.0
// Entry point of the thread that parses a large configuration file while the node keeps serving.
import { readFileSync } from 'node:fs'
import { workerData } from 'node:worker_threads'
import type { ConfigOptions } from './arguments.ts'
import { configChunks } from './configuration/config-chunks.ts'
import { readConfig } from './configuration/configuration.ts'

/** The `workerData` that `runThread` passes. */
interface Task {
  readonly input: ConfigOptions
  readonly output: { postMessage(piece: unknown): void }
}

const { input, output } = workerData as Task
for (const piece of configChunks(readConfig(input, { environment: process.env, readFile: (name) => readFileSync(name) })))
  output.postMessage(piece)
