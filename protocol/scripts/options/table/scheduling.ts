// The job options that determine when a job runs, and what its owner is notified of.

import { ok } from '../../../base/outcome.ts'
import { formatDuration } from '../../../base/units.ts'
import { everyNoticeKind, mailAddresses } from '../../../rules/jobs/constraints.ts'
import { beginText, readAs, readTime } from '../begin-time.ts'
import { readSlurmDependency } from '../dependency-syntax.ts'
import {
  badValue,
  integerIn,
  readCount,
  readFlag,
  readWord,
  type DependenciesOption,
  type Read,
} from '../job-options.ts'
import { readNotify } from '../notify-option.ts'
import { option } from './entry.ts'

const priorityMax = 2_047

export const schedulingOptions = {
  after: option('dependencies', {
    read: readSlurmDependency,
    format: dependenciesText,
    native: ['translated'],
    api: 'one',
    stored: { field: 'after', omitted: 'dependencies' },
    alter: { change: null, none: { after: [], after_any: 0 } },
  }),
  begin: option('begin', {
    read: readTime,
    format: beginText,
    native: ['translated'],
    api: 'one',
    stored: { field: 'begin_ms', omitted: 'begin time' },
    alter: { change: null },
  }),
  deadline: option('deadline', {
    read: (text) => readAs('deadline', readTime(text)),
    format: beginText,
    row: 'done by',
    native: ['host'],
    api: 'one',
    stored: { field: 'deadline_ms', omitted: 'deadline' },
    alter: { change: null, none: { deadline_ms: 0 } },
  }),
  'start-by': option('startBy', {
    read: (text) => readAs('startBy', readTime(text)),
    format: beginText,
    row: 'start by',
    native: ['host'],
    api: 'one',
    stored: { field: 'start_by_ms', omitted: 'latest start time' },
    alter: { change: null, none: { start_by_ms: 0 } },
  }),
  late: option('late', {
    read: (text) => readWord(text, ['end', 'finish'], (late) => ({ late })),
    format: String,
    row: 'late tasks',
    native: [],
    api: 'one',
    stored: { field: 'late', omitted: 'handling of late tasks' },
    alter: { change: (late) => ({ late }) },
  }),
  hold: option('hold', {
    kind: 'flag',
    isCommandOnly: true,
    read: (text) => readFlag(text, (hold) => ({ hold })),
    format: (hold) => (hold ? 'until gridnode job release' : undefined),
    native: ['translated'],
    api: 'one',
    stored: { field: 'hold', omitted: 'initial job hold' },
    alter: null,
  }),
  priority: option('priority', {
    read: (text) => readCount(text, priorityMax, (priority) => ({ priority })),
    format: String,
    native: ['translated'],
    api: 'one',
    stored: { field: 'priority', text: ({ priority }) => String(priority ?? '') },
    alter: { read: readNewPriority, change: (priority) => ({ priority }) },
  }),
  notify: option('notify', {
    read: (text) => {
      const notify = readNotify(text)
      return notify ? ok({ notify }) : badValue(`${everyNoticeKind.join(', ')}, all or none`, text)
    },
    format: null,
    native: ['translated'],
    api: 'many',
    stored: { field: 'notify', text: ({ notify = [] }) => notify.join(',') },
    alter: { change: (notify) => ({ notify }), none: { notify: [] } },
  }),
  'notify-to': option('notifyTo', {
    read: (text) =>
      mailAddresses.test(text)
        ? ok({ notifyTo: text })
        : badValue('up to ten comma-separated email addresses', text),
    format: null,
    native: ['translated'],
    api: 'one',
    stored: { field: 'notify_to', text: (job) => job.notify_to ?? '' },
    alter: { change: (notify_to) => ({ notify_to }) },
  }),
}

function readNewPriority(text: string): Read {
  const priority = integerIn(text, { min: 0, max: priorityMax })
  return priority === undefined
    ? badValue(`a number from 0 to ${priorityMax}`, text)
    : ok({ priority })
}

function dependenciesText(dependencies: DependenciesOption): string {
  const parts = dependencies.list.map(({ kind, job, delaySeconds }) => {
    const delay = delaySeconds > 0 ? ` + ${formatDuration(delaySeconds)}` : ''
    return job === '' ? kind : `${kind} ${job}${delay}`
  })
  return parts.join(dependencies.any ? ' or ' : ' and ')
}
