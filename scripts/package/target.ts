// SPDX-License-Identifier: Apache-2.0
// The parts of a single binary that depend on its architecture.
import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { prebuildRocksdb } from './rocksdb-arm64.ts'

export interface Target {
  /** In the terms of `process.arch`. */
  readonly architecture: string
  /** The Node.js executable that receives the program. */
  readonly node: string
  readonly rocksdb: string
  /** A node_modules directory with the other native addons. */
  readonly modules: string
}

const ELF_MACHINE_OFFSET = 18
const ELF_MACHINE_ARM64 = 183

export const hostTarget = (root: string): Target => ({
  architecture: process.arch,
  node: process.execPath,
  rocksdb: path.join(root, 'node_modules/rocksdb/build/Release/leveldown.node'),
  modules: path.join(root, 'node_modules'),
})

/** Builds RocksDB unless it is cached, and installs the locked packages for arm64 into `scratch`. */
export function prepareArm64Target(root: string, node: string, scratch: string, say: (line: string) => void): Target {
  requireMatchingNode(node)
  const rocksdb = prebuildRocksdb(root, say)
  for (const name of ['package.json', 'package-lock.json']) cpSync(path.join(root, name), path.join(scratch, name))
  const options = ['--cpu=arm64', '--omit=dev', '--include=optional', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error']
  execFileSync('npm', ['ci', ...options], { cwd: scratch, stdio: ['ignore', 'ignore', 'inherit'] })
  return { architecture: 'arm64', node, rocksdb, modules: path.join(scratch, 'node_modules') }
}

/** Only the version of Node.js that serialized a program can load it. An official build names its version in its download URL. */
function requireMatchingNode(node: string): void {
  const { version } = process
  const binary = readFileSync(node)
  if (binary[ELF_MACHINE_OFFSET] === ELF_MACHINE_ARM64 && binary.includes(`/${version}/`)) return
  const url = `https://nodejs.org/dist/${version}/node-${version}-linux-arm64.tar.xz`
  throw new Error(`${node} is not Node.js ${version} for Linux arm64. Use bin/node from ${url}`)
}
