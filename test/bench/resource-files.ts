// SPDX-License-Identifier: Apache-2.0
// Times `ctl apply`, `diff` and `export` of a file with many items of mixed resources, on a standalone node.
//
//   node dist/test/bench/resource-files.js [ITEMS]
import { PASSWORD } from '../cluster/connector-api.ts'
import { ctlOf } from '../cluster/node-ctl.ts'
import { cheapHash } from '../cluster/rules/matrix-node.ts'
import { ServerProcess, temporaryDirectory } from '../cluster/server-process.ts'

const TABLES: readonly ((name: string) => string)[] = [
  (name) => `[[queues]]\nname = "${name}"\narguments.x-message-ttl = 60000`,
  (name) => `[[exchanges]]\nname = "${name}"\ntype = "topic"`,
  (name) => `[[bindings]]\nsource = "${name}"\ndestination = "${name}"\nroutingKey = "a.*"`,
  (name) => `[[users]]\nusername = "${name}"\npasswordHash = "${cheapHash(name)}"`,
  (name) => `[[permissions]]\nusername = "${name}"\nconfigure = ""\nwrite = "^${name}"\nread = "^${name}"`,
  (name) => `[[acl-rules]]\nname = "${name}"\npermission = "deny"\naction = "all"\ntopics = ["${name}/#"]`,
  (name) => `[[bans]]\nkind = "client-id"\nvalue = "${name}"`,
  (name) => `[[kafka-topics]]\nname = "${name}"\npartitions = 1`,
  (name) =>
    `[[kafka-acls]]\npermission = "allow"\nprincipal = "User:${name}"\nresourceType = "topic"\nname = "${name}"\noperation = "read"`,
  (name) => `[[kafka-quotas]]\nentity = "user=${name}"\nproducerByteRate = 1000000`,
]

const names = Array.from({ length: Number(process.argv[2] ?? 10_000) / TABLES.length }, (_, index) => `item-${index}`)
const file = ['version = 1', ...TABLES.flatMap((table) => names.map(table))].join('\n')
const cleanups: (() => unknown)[] = []
const scope = { after: (cleanup: () => unknown) => void cleanups.unshift(cleanup), diagnostic: () => {} }
try {
  const node = await ServerProcess.start({ directory: temporaryDirectory(scope), context: scope, settings: [`admin.password=${PASSWORD}`] })
  const ctl = await ctlOf(node.httpPort)
  for (const line of ['diff -f f', 'apply -f f', 'diff -f f', 'apply -f f', 'export']) {
    const startMs = performance.now()
    const { code, out, err } = await ctl.run(line, file)
    if (code !== 0 && code !== 3) throw new Error(err)
    const result = line === 'export' ? `${out.length} bytes` : out.trimEnd().split('\n').at(-1)
    console.log(`${line.split(' ')[0]}: ${((performance.now() - startMs) / 1000).toFixed(2)} s, ${result}`)
  }
} finally {
  for (const cleanup of cleanups) await cleanup()
}
