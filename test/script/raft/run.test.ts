// SPDX-License-Identifier: Apache-2.0
// Runs the scripts in this folder. Each block has commands, "----", their expected output and an empty line. UPDATE=1 rewrites the output.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { ClusterPlayer } from './cluster-play.ts'
import { Player } from './play.ts'

const directory = fileURLToPath(new URL('../../../../test/script/raft/', import.meta.url))

/** Returns the script with the current output of its commands. */
function replay(script: string, player: { play(command: string): string }): string {
  return script
    .trimEnd()
    .split('\n\n')
    .map((block) => {
      const [commands = ''] = block.split('\n----')
      if (!block.includes('\n----')) return commands
      const lines = commands.split('\n').filter((line) => !line.startsWith('#'))
      return `${commands}\n----\n${lines.map((line) => player.play(line)).join('\n')}`
    })
    .join('\n\n')
    .concat('\n')
}

const SUITES = [
  { folder: directory, newPlayer: () => new Player() },
  { folder: `${directory}cluster/`, newPlayer: () => new ClusterPlayer() },
]

for (const { folder, newPlayer } of SUITES) {
  for (const name of readdirSync(folder).filter((file) => file.endsWith('.txt'))) {
    test(`raft script ${folder === directory ? '' : 'cluster/'}${name}`, () => {
      const script = readFileSync(folder + name, 'utf8')
      const played = replay(script, newPlayer())
      if (process.env['UPDATE'] === '1') writeFileSync(folder + name, played)
      else assert.equal(played, script)
    })
  }
}
