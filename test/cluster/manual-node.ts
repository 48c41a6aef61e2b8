// SPDX-License-Identifier: Apache-2.0
// Runs the manual's shell commands as written, in a new network namespace, where the default ports are free.
import { execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { until } from './eventually.ts'
import { rememberLog } from './node-logs.ts'
import { EXECUTABLE, type TestScope, temporaryDirectory } from './server-process.ts'

export const hasNetworkNamespaces = spawnSync('unshare', ['--net', 'ip', 'link']).status === 0

/** The output that a command's comment promises. */
export const printedBy = (command: string): string => command.split('# prints: ')[1] ?? ''

export function codeBlocksAfter(page: string, heading: string): readonly string[] {
  const [, text = ''] = readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8').split(`${heading}\n`)
  return Array.from(text.matchAll(/```\w*\n(.*?)\n```/gs), ([, code = '']) => code)
}

/** The command that writes a file. */
export const save = (file: string, text: string): string => `cat > ${file} <<'END'\n${text}\nEND\n`

/** The command that stands in for installing npm packages that the checkout has. */
export const LINK_PACKAGES = `ln -s '${fileURLToPath(new URL('../../../node_modules', import.meta.url))}' node_modules\n`

/** `program` is what the command `robustmq` runs. */
function shellOptions(scope: TestScope, program: readonly string[] = [process.execPath, EXECUTABLE]) {
  const cwd = temporaryDirectory(scope)
  writeFileSync(`${cwd}/robustmq`, `#!/bin/sh\nexec "${program.join('" "')}" "$@"\n`, { mode: 0o755 })
  return { cwd, env: { PATH: `${cwd}:${process.env['PATH']}`, HOME: cwd, NODE_PATH: process.env['NODE_PATH'] } }
}

/** Runs `prepare`, then `start`. Once the node is ready, resolves with a function that runs a command beside it and returns its output. */
export async function startManualNode(scope: TestScope, prepare: string, start: string): Promise<(command: string) => Promise<string>> {
  const options = shellOptions(scope)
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

/** Resolves with a function that runs a command and returns its output. What a command leaves in the background ends with the test. */
export async function startManualShell(scope: TestScope, program?: readonly string[]): Promise<(command: string) => Promise<string>> {
  const options = shellOptions(scope, program)
  const isolation = ['--net', '--pid', '--fork', '--kill-child']
  const holder = spawn('unshare', [...isolation, 'sh', '-ec', 'ip link set lo up; echo; while :; do sleep 1; done'], options)
  const exited = once(holder, 'exit')
  scope.after(async () => {
    holder.kill('SIGKILL')
    await exited
  })
  await once(holder.stdout, 'data')
  const namespaces = [`--net=/proc/${holder.pid}/ns/net`, `--pid=/proc/${holder.pid}/ns/pid_for_children`]
  return async (command) =>
    (await promisify(execFile)('nsenter', [...namespaces, 'sh', '-ec', command], { ...options, timeout: 60_000 })).stdout
}
