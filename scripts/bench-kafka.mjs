// SPDX-License-Identifier: Apache-2.0
// `npm run bench:kafka`: installs Apache Kafka and the Node.js that releases embed, and runs test/bench/kafka/beside on them.
import { spawnSync } from 'node:child_process'
import { JAVA, RELEASE_NODE } from './test-full/areas.mjs'
import { install, onNode } from './test-full/programs.mjs'

const { node, env } = onNode(RELEASE_NODE, { ...process.env, ...install({ debian: JAVA, jars: ['apache-kafka'] }) })
const { status } = spawnSync(node, ['dist/test/bench/kafka/beside/main.js', ...process.argv.slice(2)], { env, stdio: 'inherit' })
process.exitCode = status ?? 1
