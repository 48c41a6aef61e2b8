// SPDX-License-Identifier: Apache-2.0
// Debian's librdkafka has neither leader epochs nor KIP-848, so the tests of those use conda-forge's python-confluent-kafka.
import { spawnSync } from 'node:child_process'
import { delimiter, join } from 'node:path'

const IS_RECENT = 'import confluent_kafka; assert confluent_kafka.libversion()[1] >= 0x020c0000'

/** The first python3 on PATH that has librdkafka 2.12 or later. */
export const RECENT_PYTHON = process.env['PATH']
  ?.split(delimiter)
  .map((bin) => join(bin, 'python3'))
  .find((python) => spawnSync(python, ['-c', IS_RECENT]).status === 0)

/** The reason to skip a test, or false. */
export const WITHOUT_RECENT_PYTHON = RECENT_PYTHON === undefined && "it needs conda-forge's python-confluent-kafka on PATH"
