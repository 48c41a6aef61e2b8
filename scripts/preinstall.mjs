// SPDX-License-Identifier: Apache-2.0
// Provides a RocksDB binary while npm installs the package. The install script of `rocksdb` runs later, finds it and compiles nothing.
// That script would name no missing tool, and lacks a flag that current compilers need.
//
// package.json ignores exceptions from this module: a clone is not built yet, and a node can load RocksDB without this step.
import { ERROR_CODES } from '../dist/src/base/error-code.js'
import { installMarkedBinary, packageDirectory } from '../dist/src/runtime/rocksdb/rocksdb-binding.js'
import { compileRocksdb } from './set-up/compile-rocksdb.mjs'
import { reportProblem } from './set-up/problem.mjs'

try {
  installMarkedBinary()
} catch (error) {
  if (error.code !== ERROR_CODES.platformUnsupported || process.platform !== 'linux') throw error
  await compileRocksdb(packageDirectory(), console.error).catch(reportProblem)
}
