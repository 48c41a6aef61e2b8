// SPDX-License-Identifier: Apache-2.0
// The page of a declared resource: its list, with the buttons that add, edit and delete items. Only the resource and a title are required.
import type { ComponentChildren } from 'preact'
import { isTable, stringifyExactly } from '../api/exact-json.ts'
import { type ListFilter, usePagedList } from '../api/use-paged-list.ts'
import { Failure } from '../component/failure.tsx'
import { List } from '../component/list.tsx'
import type { Column } from '../component/table.tsx'
import { Outcome, Title } from '../component/title.tsx'
import { SHOWN_MAX, TruncationNotice } from '../component/truncation-notice.tsx'
import type { PageProps } from '../page/page.ts'
import { type Declaration, type Item, keyOf, type ResourceOperation } from './declarations.ts'
import { labelOf } from './form-fields.ts'
import { DeleteButton, type DeletionOptions, type FormOptions, ResourceForm } from './resource-form.tsx'
import { useDeclarations, useEditor } from './use-editor.ts'

interface ResourcePageProps<T> extends Pick<PageProps, 'api' | 'role' | 'route'> {
  readonly resource: string
  readonly title: string
  readonly note?: ComponentChildren
  /** The list is a tab of a page that has its own heading. */
  readonly isTab?: boolean
  /** By default the key and the settings. */
  readonly columns?: readonly Column<T>[]
  readonly filter?: ListFilter
  readonly empty?: string
  /** For both forms. */
  readonly form?: FormOptions
  /** For the form of a new item only. */
  readonly addition?: FormOptions & { readonly text?: string }
  /** Undefined if the item cannot be deleted. */
  readonly deletion?: (item: T) => DeletionOptions | undefined
  /** Shown beside the button that adds an item. */
  readonly tools?: ComponentChildren
  /** Shown above the list. */
  readonly children?: ComponentChildren
}

export function ResourcePage<T extends object = Item>(props: ResourcePageProps<T>) {
  const { declarations, failure } = useDeclarations(props.api)
  const declaration = declarations?.get(props.resource)
  const list = declaration?.operations.list
  if (declaration && list) return <Items {...props} declaration={declaration} list={list} />
  return (
    <>
      <Heading of={props} />
      <Failure of={failure} />
      {failure === undefined && <p class="empty">{declarations === undefined ? 'Loading …' : 'This node does not serve this list.'}</p>}
    </>
  )
}

function Items<T extends object>(props: ResourcePageProps<T> & { readonly declaration: Declaration; readonly list: ResourceOperation }) {
  const { api, route, resource, title, declaration, list, filter = {}, form, addition, deletion = () => ({}), tools, children } = props
  const { columns = columnsOf(declaration), empty = 'The list is empty.' } = props
  const isPaged = 'after' in list.query
  const page = usePagedList<T>(api, list.path, filter, route.query, isPaged ? undefined : SHOWN_MAX)
  const editor = useEditor(props, page.refresh)
  const isInFile = (item: T): boolean => (item as Item)['source'] === 'file'
  const buttons = (item: T) => {
    if (isInFile(item)) return <span class="muted">in the configuration file</span>
    const wording = deletion(item)
    return (
      <div class="line">
        <ResourceForm {...form} editor={editor} resource={resource} item={item} />
        {wording && <DeleteButton {...wording} editor={editor} resource={resource} item={item} />}
      </div>
    )
  }
  return (
    <>
      <Heading of={props}>
        {tools}
        <ResourceForm {...form} {...addition} editor={editor} resource={resource} />
      </Heading>
      {children}
      <Outcome of={editor.actions} />
      <List
        label={title}
        page={page}
        keyOf={(item) => (isInFile(item) ? (page.value?.data.indexOf(item) ?? 0) : stringifyExactly(keyOf(declaration, item)))}
        columns={[...columns, { title: '', render: buttons }]}
        empty={empty}
        path={route.path}
        params={route.query}
      />
      {!isPaged && <TruncationNotice of={page.value} />}
    </>
  )
}

interface HeadingProps {
  readonly of: Pick<ResourcePageProps<never>, 'title' | 'note' | 'isTab'>
  readonly children?: ComponentChildren
}

const Heading = ({ of: { title, note, isTab }, children }: HeadingProps) =>
  isTab ? (
    <div class="line">
      {children}
      {note && <span class="muted">{note}</span>}
    </div>
  ) : (
    <Title text={title} note={note}>
      {children}
    </Title>
  )

const columnsOf = ({ key, settings, secrets, operations }: Declaration): readonly Column<object>[] =>
  [...key, ...settings]
    .filter((name) => !secrets.includes(name))
    .map((name) => ({
      title: labelOf(name, operations.show?.reply[name]),
      kind: 'text',
      render: (item) => summaryOf((item as Item)[name]),
    }))

/** A value on one line, for a list. */
export function summaryOf(value: unknown): string {
  if (Array.isArray(value)) return value.map(summaryOf).join(', ')
  if (isTable(value)) return summaryOf(Object.entries(value).map(([name, member]) => `${name}=${stringifyExactly(member)}`))
  return String(value ?? '')
}
