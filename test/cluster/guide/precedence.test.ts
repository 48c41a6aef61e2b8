// SPDX-License-Identifier: Apache-2.0
// The table "Which setting wins" of docs/guide/settings.md. That page's own commands cover the row for keys.
import { test } from 'node:test'
import { save } from '../manual-node.ts'
import { GuideReader, without } from './guide-reader.ts'

const FILE = `
kafka.port = 9092
kafka.topic = [{ name = "both", filter = "of-file/#" }, { name = "filed", filter = "a/#" }]
topic = [{ filter = "t/1", max_age = "2d" }]
connector = [{ name = "both", type = "directory", filter = "of-file/#" }, { name = "filed", type = "directory", filter = "a/#" }]
tenant = [{ name = "acme", connections = 222 }]

[security]
allow_anonymous = true
users = [{ user_name = "ann", password = "of the file" }]
acl = [{ permission = "deny", action = "publish", topics = ["t/#"] }]`

test('each setting that is both in the file and stored has the documented winner', { skip: without() }, async (context) => {
  const reader = await GuideReader.atFirstNode(context)
  await reader.type(`
    robustmq ctl topic-settings update t filter=t/# max_age=3d
    robustmq ctl acl-rules put closed deny publish closed
    robustmq ctl acl-rules put stored allow publish t/1
    robustmq ctl connectors put both type=directory filter=stored/#
    robustmq ctl kafka-views create both stored/#
    robustmq ctl users create ann --refuse-anonymous     # prompts
    robustmq ctl tenants put acme connections=111`)
  await reader.run(save('robustmq.toml', FILE))
  await reader.type(`
    robustmq robustmq.toml
    robustmq ctl topics explain t/1                              # prints: 3d
    robustmq pub -u ann -P 'of the file' -q 1 -t t/1 -m 1
    robustmq pub -u ann -P 'of the file' -q 1 -t t/2 -m 1        # fails: not authorized
    robustmq pub -u ann -P PASSWORD -q 1 -t t/1 -m 1             # fails: password
    robustmq ctl connectors show both                            # prints: stored/#
    robustmq ctl connectors put filed type=directory filter=b    # fails: configuration file
    robustmq ctl kafka-views list | grep both                    # prints: stored/#
    robustmq ctl kafka-views create filed b/#                    # fails: filed
    robustmq ctl tenants show acme                               # prints: 222
    robustmq ctl tenants update acme connections=333             # fails: configuration file
    robustmq pub -t a -m 1                                       # fails: not authorized`)
})
