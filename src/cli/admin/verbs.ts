// SPDX-License-Identifier: Apache-2.0
// The verbs that several nouns share. A test holds every command to the meaning of its verb.

interface Verb {
  readonly meaning: string
  /** The HTTP methods that can have this meaning. */
  readonly methods: readonly string[]
  /** Other tools' words for the same thing, which get a suggestion. */
  readonly synonyms?: readonly string[]
}

export const VERBS: ReadonlyMap<string, Verb> = new Map(
  Object.entries({
    list: { meaning: 'Print all items', methods: ['GET'], synonyms: ['ls'] },
    show: { meaning: 'Print one item', methods: ['GET'], synonyms: ['get', 'describe', 'info'] },
    create: { meaning: 'Add a new item', methods: ['POST'], synonyms: ['add', 'new', 'declare'] },
    put: { meaning: 'Create an item or replace it whole; omitted keys are reset', methods: ['PUT'], synonyms: ['replace', 'apply'] },
    update: { meaning: 'Change the given keys of an item, and keep the others', methods: ['PATCH', 'PUT'], synonyms: ['edit', 'alter'] },
    set: { meaning: 'Assign a value to a single setting', methods: ['PATCH', 'PUT'] },
    unset: { meaning: 'Remove the value that was assigned to a setting', methods: ['PATCH', 'DELETE'] },
    delete: { meaning: 'Delete an item', methods: ['DELETE'], synonyms: ['rm', 'drop', 'end'] },
    purge: { meaning: 'Discard the waiting messages of an item, and keep the item', methods: ['DELETE'] },
    remove: { meaning: 'Take a part out: a node from a cluster, a range from a log', methods: ['DELETE'] },
    cancel: { meaning: 'Stop work that is running or scheduled', methods: ['DELETE'] },
    resume: { meaning: 'Continue after a pause or a suspension', methods: ['POST', 'DELETE'] },
    disconnect: { meaning: 'Close a connection; the client may reconnect', methods: ['DELETE'], synonyms: ['kick', 'close'] },
    publish: { meaning: 'Send a message', methods: ['POST'], synonyms: ['produce', 'send'] },
    export: { meaning: 'Print items in the form that import reads', methods: ['GET'] },
    import: { meaning: 'Add the items of a file', methods: ['POST'] },
    check: { meaning: 'Ask for a verdict without changing anything', methods: ['GET', 'POST'] },
    redrive: { meaning: 'Deliver dead letters again', methods: ['POST'], synonyms: ['replay'] },
    promote: { meaning: 'Make a copy independent of its original', methods: ['POST', 'DELETE'] },
    reset: { meaning: "Move a consumer group's position", methods: ['POST'], synonyms: ['seek'] },
  }),
)
