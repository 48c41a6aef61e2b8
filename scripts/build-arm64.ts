// SPDX-License-Identifier: Apache-2.0
// Builds RocksDB for Linux arm64 into `prebuilds`, where `npm pack`, set-up and the container build find it.
//
//   npm run build:arm64
import { fileURLToPath } from 'node:url'
import { prebuildRocksdb } from './package/rocksdb-arm64.ts'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const say = (line: string): void => void process.stdout.write(`${line}\n`)

say(prebuildRocksdb(ROOT, say))
