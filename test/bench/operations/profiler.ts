// SPDX-License-Identifier: Apache-2.0
// Preloaded into the nodes by `--profile`. SIGUSR2 starts a CPU profile of the main thread, or stops it and writes it to the temporary directory.
import { writeFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { tmpdir } from 'node:os'
import { isMainThread } from 'node:worker_threads'

if (isMainThread) {
  const session = new Session()
  let signalCount = 0
  const toggle = async (): Promise<void> => {
    if (++signalCount % 2 === 1) {
      await session.post('Profiler.enable')
      await session.post('Profiler.start')
    } else writeFileSync(`${tmpdir()}/robustmq-${process.pid}.cpuprofile`, JSON.stringify((await session.post('Profiler.stop')).profile))
    process.stdout.write(`profiler signal ${signalCount}\n`)
  }
  session.connect()
  process.on('SIGUSR2', () => void toggle())
}
