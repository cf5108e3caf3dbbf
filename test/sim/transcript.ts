// Formats messages for a transcript, one per line, with the relevant fields of signed notes.

import type { Message } from '../../protocol/machine/model/messages.ts'

export function summaryOf(message: Message): string {
  switch (message.kind) {
    case 'statements':
      return `statements [${message.notes.map(statement).join(', ')}] have ${message.have}`
    case 'answer':
      return bid(message.note)
    case 'announce':
      return `announce of ${field(message.note, 'tasks')} tasks`
    case 'documents':
      return `documents of ${short(message.tranche)}: tasks ${message.document.tasks}${message.copy ? ', a copy' : ''}`
    case 'documents_wanted':
      return `documents_wanted ${short(message.tranche)}`
    case 'contract_closed':
      return `contract_closed ${short(message.contract)}`
    case 'reports':
      return `reports ${message.reports
        .map(
          ({ tranche, phase, tasks }) =>
            `${short(tranche)} ${phase} [${tasks
              .map(({ task, state, how, at_gate }) =>
                `${task} ${at_gate ? 'at its gate' : state} ${how}`.trim(),
              )
              .join(', ')}]`,
        )
        .join('; ')}`
    case 'acks':
      return `acks ${message.acks
        .map(
          ({ tranche, directive, taken, start }) =>
            `${short(tranche)} ${start ? 'start' : directive} taken [${taken}]`,
        )
        .join('; ')}`
    default:
      return message.kind
  }
}

/** The kind of a signed statement, with its amount or reason. */
function statement(note: string): string {
  const kind = note.slice('gridnode/v1/'.length, note.indexOf('\n'))
  const of = ['side', 'amount', 'limit', 'reason'].map((name) => field(note, name))
  return [kind, ...of].filter((part) => part !== '').join(' ')
}

function bid(note: string): string {
  const reason = field(note, 'reason')
  if (reason !== '') return `a refusal: ${reason}, ${field(note, 'detail')}`
  return (
    `a bid: ${field(note, 'slots')} slots, ${field(note, 'queue_slots')} in the queue, ` +
    `factor ${field(note, 'factor_permille')}, speed ${field(note, 'speed_permille')}`
  )
}

/** Returns a member of the canonical JSON in a note, or '' if it is absent. */
function field(note: string, name: string): string {
  const found = new RegExp(`"${name}":("([^"]*)"|[0-9]+)`).exec(note)
  return found ? (found[2] ?? found[1] ?? '') : ''
}

function short(id: string): string {
  return id.slice(0, 6)
}

/**
 * Matches the short id of a job, a contract or a tranche, but not seconds, which have a decimal
 * point.
 */
const idPattern = /(?<![\w.])(?=[a-f]*[0-9])(?:[0-9a-f]{16}|[0-9a-f]{12}|[0-9a-f]{6})(?![\w.])/g

/**
 * Renames ids in order of appearance, so that a transcript changes only where the scenario does.
 */
export function renamed(lines: readonly string[]): string[] {
  const names = new Map<string, string>()
  const nameOf = (id: string): string => {
    const key = id.slice(0, 6)
    if (!names.has(key)) names.set(key, `#${names.size + 1}`)
    return names.get(key)!
  }
  return lines.map((line) => line.replace(idPattern, nameOf))
}
