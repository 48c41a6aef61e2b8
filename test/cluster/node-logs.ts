// SPDX-License-Identifier: Apache-2.0
// Remembers the nodes that a test file has started, so that a failure can show the end of their logs.

const NODES_MAX = 12
const LINES_PER_NODE = 20

const nodes: { readonly name: string; readonly read: () => string }[] = []

export function rememberLog(name: string, read: () => string): void {
  if (nodes.length === 0) {
    // The runner sends SIGTERM to a file that has exceeded its time.
    process.once('SIGTERM', () => {
      process.stderr.write(`--- still open: ${process.getActiveResourcesInfo().join(', ')}\n`)
      process.exit(1)
    })
    process.once('exit', (code) => code !== 0 && process.stderr.write(nodeLogs()))
  }
  if (nodes.push({ name, read }) > NODES_MAX) nodes.shift()
}

/** The last lines of the most recently started nodes. */
export function nodeLogs(): string {
  return nodes.map(({ name, read }) => `--- log of ${name}\n${excerptOf(read())}\n`).join('')
}

/** The last lines, after the last warnings before them: a cluster's shutdown alone fills the tail. */
function excerptOf(log: string): string {
  const lines = log.trimEnd().split('\n')
  const warnings = lines.slice(0, -LINES_PER_NODE).filter((line) => / (warn|error) /.test(line))
  return [...warnings.slice(-LINES_PER_NODE), ...lines.slice(-LINES_PER_NODE)].join('\n')
}
