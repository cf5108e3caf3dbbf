// Formats stored TES tasks in the views MINIMAL, BASIC and FULL, and filters and pages their list.

import { abbreviate } from '../../protocol/base/clip.ts'
import { usageFailure } from '../base/failure.ts'
import { documentBytesMax, tesStates, timeText } from './task-document.ts'
import { taskIdPattern, type TaskStatus, type TaskStore } from './task-store.ts'

export interface ViewRequest {
  readonly query: URLSearchParams
  readonly userAgent: string
}

const views = ['MINIMAL', 'BASIC', 'FULL'] as const
const [pageSizeDefault, pageSizeMax] = [256, 2_047]

export function taskView(
  store: TaskStore,
  { id, state, createdEpochMs }: TaskStatus,
  { query, userAgent }: ViewRequest,
): object {
  const view = choice(query, 'view', views) ?? 'MINIMAL'
  if (view === 'MINIMAL') return { id, state }
  const { task } = store.request(id)
  // Cromwell fails a call if `size_bytes` is a string, as specified. It does not use this list.
  const log = { ...store.log(id), ...(userAgent.startsWith('akka-http/') && { outputs: [] }) }
  const full = { id, state, ...task, creation_time: timeText(createdEpochMs), logs: [log] }
  if (view === 'FULL') return full
  const logs = log.logs.map(({ stdout: _, stderr: __, ...rest }) => rest)
  return {
    ...full,
    inputs: task.inputs?.map(({ content: _, ...rest }) => rest),
    logs: [{ ...log, logs, system_logs: undefined }],
  }
}

/** Lists the newest tasks first. The token is the last id of a page, so new tasks do not shift pages. */
export function taskList(store: TaskStore, request: ViewRequest): object {
  const { query } = request
  choice(query, 'view', views)
  const [size, token] = [query.get('page_size') || '0', query.get('page_token')]
  if (!/^\d+$/.test(size) || Number(size) > pageSizeMax) {
    throw usageFailure(`page_size: expected 1 to ${pageSizeMax}, got '${abbreviate(size)}'`)
  }
  if (token && !taskIdPattern.test(token)) {
    throw usageFailure('page_token: expected the next_page_token of an earlier response')
  }
  const matching = [...store.all.values()]
    .filter(filterOf(query))
    .filter(({ id }) => !token || id < token)
    .reverse()
  const tasks: object[] = []
  let bytes = 0
  for (const status of matching.slice(0, Number(size) || pageSizeDefault)) {
    tasks.push(taskView(store, status, request))
    bytes += JSON.stringify(tasks.at(-1)).length
    if (bytes > documentBytesMax) break
  }
  const hasMore = tasks.length < matching.length
  return { tasks, ...(hasMore && { next_page_token: matching[tasks.length - 1]!.id }) }
}

function filterOf(query: URLSearchParams): (status: TaskStatus) => boolean {
  const [prefix, wanted] = [query.get('name_prefix') ?? '', choice(query, 'state', tesStates)]
  const [keys, values] = [query.getAll('tag_key'), query.getAll('tag_value')]
  if (values.length > keys.length) throw usageFailure('each tag_value requires a tag_key')
  return ({ name, state, tags }) =>
    name.startsWith(prefix) &&
    state === (wanted ?? state) &&
    keys.every((key, at) => Object.hasOwn(tags, key) && (!values[at] || tags[key] === values[at]))
}

function choice<Value extends string>(
  query: URLSearchParams,
  name: string,
  values: readonly Value[],
): Value | undefined {
  const given = query.get(name)
  const found = values.find((one) => one === given?.toUpperCase())
  if (found || !given) return found
  throw usageFailure(`${name}: expected one of ${values.join(', ')}, got '${abbreviate(given)}'`)
}
