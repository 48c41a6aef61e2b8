// SPDX-License-Identifier: Apache-2.0
// Collects the licences that must be distributed with the executable.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

/** The possible locations of Node's own licence, relative to its binary. */
const OF_NODE: readonly string[] = [
  '../LICENSE',
  '../share/doc/nodejs/LICENSE',
  '../share/doc/node/LICENSE',
  '../share/doc/nodejs/copyright',
]
/** Licences of the libraries that a package compiles into its binary. */
const VENDORED: Readonly<Record<string, readonly string[]>> = {
  rocksdb: ['deps/rocksdb/rocksdb/LICENSE.Apache', 'deps/rocksdb/rocksdb/LICENSE.leveldb', 'deps/snappy/snappy-1.1.7/COPYING'],
}
const RULE = '-'.repeat(78)

/** `packages` are directories below `root`. */
export function collectLicenses(root: string, packages: readonly string[]): string {
  const ofNode = OF_NODE.map((file) => path.join(path.dirname(process.execPath), file)).find(existsSync)
  const own = [
    `RobustMQ\n\n${readFileSync(path.join(root, 'LICENSE'), 'utf8')}`,
    `Node.js ${process.version}\n\n${ofNode === undefined ? `https://github.com/nodejs/node/blob/${process.version}/LICENSE` : readFileSync(ofNode, 'utf8')}`,
  ]
  return `${join(own)}\n${RULE}\n\n${licensesOf(root, packages)}`
}

export const licensesOf = (root: string, packages: readonly string[]): string =>
  join(packages.map((name) => ofPackage(path.join(root, name))))

const join = (texts: readonly string[]): string => `${texts.map((text) => text.trim()).join(`\n\n${RULE}\n\n`)}\n`

function ofPackage(directory: string): string {
  const {
    name = '',
    version,
    license,
  } = JSON.parse(readFileSync(path.join(directory, 'package.json'), 'utf8')) as Readonly<Record<string, string>>
  const texts = readdirSync(directory).filter((file) => /^(licen[cs]e|copying|notice)/i.test(file))
  texts.push(...(VENDORED[name] ?? []))
  const title = `${name} ${version}${license === undefined ? '' : `, ${license}`}`
  return [title, ...texts.map((file) => readFileSync(path.join(directory, file), 'utf8'))].join('\n\n')
}
