// SPDX-License-Identifier: Apache-2.0
// Runs the manual's shell commands as written, in a new network namespace, where the default ports are free.
import { execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { until } from './eventually.ts'
import { rememberLog } from './node-logs.ts'
import { EXECUTABLE, type TestScope, temporaryDirectory } from './server-process.ts'

export const hasNetworkNamespaces = spawnSync('unshare', ['--net', 'ip', 'link']).status === 0

/** The output that a command's comment promises. */
export const printedBy = (command: string): string => command.split('# prints: ')[1] ?? ''

/** Runs `prepare`, then `start`. Once the node is ready, resolves with a function that runs a command beside it and returns its output. */
export async function startManualNode(scope: TestScope, prepare: string, start: string): Promise<(command: string) => Promise<string>> {
  const cwd = temporaryDirectory(scope)
  writeFileSync(`${cwd}/robustmq`, `#!/bin/sh\nexec "${process.execPath}" "${EXECUTABLE}" "$@"\n`, { mode: 0o755 })
  const options = { cwd, env: { PATH: `${cwd}:${process.env['PATH']}`, HOME: cwd, NODE_PATH: process.env['NODE_PATH'] } }
  const node = spawn('unshare', ['--net', 'sh', '-ec', `ip link set lo up\n${prepare}\nexec 2>&1 ${start}`], options)
  const exited = once(node, 'exit')
  scope.after(async () => {
    node.kill('SIGKILL')
    await exited
  })
  let log = ''
  node.stdout.on('data', (chunk) => {
    log += chunk
  })
  rememberLog('node', () => log)
  await until(() => log.includes(' ready: '))
  return async (command) => {
    const words = ['--target', String(node.pid), '--net', 'timeout', '60', 'sh', '-c', `${command}\nstatus=$?; wait; exit $status`]
    return (await promisify(execFile)('nsenter', words, options)).stdout.trim()
  }
}
