// SPDX-License-Identifier: Apache-2.0
// Runs `robustmq bench`.

import { addressOf, connectionOf } from '../message/connection.ts'
import { reportFailure } from '../message/message-command.ts'
import { parseClientArgs, usageError } from '../message/message-options.ts'
import { helpTable, optionRows, type ParsedArgs } from '../options.ts'
import { BENCH_OPTIONS, SCENARIOS, type Workload, workloadOf } from './bench-options.ts'
import { progressLine, resultJson, resultText } from './bench-report.ts'
import { BenchRun } from './bench-run.ts'
import type { BenchShell } from './bench-shell.ts'

const HELP = `Usage: robustmq bench conn|pub|sub|latency [OPTION]...

Benchmarks any MQTT broker from a single process. Only run it against a broker that you operate.

  conn      connects many clients and holds them
  pub       publishes as fast as the broker acknowledges, or at a rate
  sub       subscribes, and counts what others publish
  latency   publishes at a fixed rate to its own subscribers and measures end-to-end latency

${helpTable(optionRows(BENCH_OPTIONS))}
Progress is on standard error, the result on standard output.
Exit codes: 0 success, 1 a connection failed or a request was refused, 2 invalid usage.
`
const SECOND_MS = 1_000

/** `words` are the arguments after `bench`. Returns the exit code. */
export async function runBenchCommand(words: readonly string[], shell: BenchShell): Promise<0 | 1 | 2> {
  const [word = '--help', ...rest] = words
  try {
    const scenario = SCENARIOS.find((known) => known === word)
    const wantsHelp = [word, ...rest].includes('--help')
    if (scenario === undefined && !wantsHelp) throw usageError(`'${word}' is not a scenario: expected ${SCENARIOS.join(', ')}`)
    const args = scenario === undefined ? 'help' : parseClientArgs(rest, BENCH_OPTIONS)
    if (scenario === undefined || args === 'help') {
      await shell.out(HELP)
      return 0
    }
    return await measure(workloadOf(scenario, args), args, shell)
  } catch (error) {
    return reportFailure('bench', error, shell)
  }
}

async function measure(load: Workload, args: ParsedArgs, shell: BenchShell): Promise<0 | 1> {
  const address = addressOf(args)
  const { version, username, password, keepaliveSeconds, tls } = await connectionOf(args, address, shell, false)
  const [, scheme = '', host = '', port = ''] = /^(\w+):\/\/\[?([^/]*?)\]?:(\d+)/.exec(address.url) ?? []
  if (scheme.startsWith('ws')) throw usageError('bench supports mqtt:// and mqtts://, but not WebSocket')
  const endpoint = { host, port: Number(port), tls: scheme === 'mqtts' ? tls : undefined }
  const run = new BenchRun(shell, load, endpoint, { version, username, password, keepaliveSeconds })
  const stopProgress = showProgress(run, shell)
  await run.run()
  stopProgress()
  const { stats } = run
  await shell.out(load.isJson ? resultJson(load, stats) : resultText(load, stats))
  return stats.failed + stats.lost + stats.refused > 0 ? 1 : 0
}

function showProgress({ stats }: BenchRun, { clock, err }: BenchShell): () => void {
  let second = 0
  let before = { sent: 0, received: 0, acknowledged: 0 }
  const show = (): void => {
    err(progressLine(++second, stats, before))
    before = { sent: stats.sent, received: stats.received, acknowledged: stats.acknowledged.count }
    timer = clock.after(SECOND_MS, show)
  }
  let timer = clock.after(SECOND_MS, show)
  return () => timer.cancel()
}
