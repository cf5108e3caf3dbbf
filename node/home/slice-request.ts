// What a home asks the authority of a project that they share, and what it is told [SLICE-1].

import { decode, encode } from '../../protocol/base/encoding.ts'
import {
  amount,
  integer,
  list,
  openRecord,
  optional,
  shaped,
  text,
  unshape,
  type Shaped,
} from '../../protocol/base/shape.ts'
import { projectPattern } from '../../protocol/rules/jobs/users/account-map.ts'
import { userPattern } from '../../protocol/rules/jobs/users/user-note.ts'
import { usageMark } from './usage-reports.ts'

/** Some homes refuse an answer that says more than who the people are. They ask for `people`. */
const marks = { people: 'gridnode/project\n', all: 'gridnode/project2\n' } as const
const usersMax = 10_000
const answerBytesMax = 1024 * 1024

const questionShape = openRecord({
  project: text({ bytesMax: 63, pattern: projectPattern }),
  /** What the dearest task that waits may cost; 0: only the people are asked for. */
  wanted: amount(),
})
const answerShape = openRecord({
  known: integer({ min: 0, max: 1 }),
  people: list(text({ bytesMax: 64, pattern: userPattern }), { max: usersMax }),
  /** The most for one person in a period; absent: no limit. */
  each: optional(
    openRecord({
      amount: amount(),
      period: text({ bytesMax: 8, pattern: /^(month|quarter|year)$/ }),
    }),
  ),
  /** What the project gets in a period, all together. */
  most: optional(amount()),
  slow: optional(integer({ min: 1, max: 1 })),
})
export type ProjectQuestion = Shaped<typeof questionShape>
export type ProjectResponse = Shaped<typeof answerShape>

export function isProjectQuestion(said: string): boolean {
  return [marks.people, marks.all, usageMark].some((mark) => said.startsWith(mark))
}

/** `request` takes a question to the authority. */
export async function askAboutProject(
  request: (question: string) => Promise<string>,
  { project, wanted }: { readonly project: string; readonly wanted: bigint },
): Promise<ProjectResponse> {
  const question = encode({ project, wanted: String(wanted) })
  const said = await request(marks.all + question)
  // An authority that does not know this question knows the other one. Silence is another matter.
  const answer =
    readAnswer(said) ??
    (said === '' ? undefined : readAnswer(await request(marks.people + question)))
  if (!answer) throw new Error('its answer cannot be read; is it an older version?')
  return answer
}

function readAnswer(said: string): ProjectResponse | undefined {
  const decoded = decode(said, { bytesMax: answerBytesMax })
  const answer = decoded.ok ? shaped(answerShape, decoded.value) : decoded
  return answer.ok ? answer.value : undefined
}

export function readProjectQuestion(said: string): ProjectQuestion | undefined {
  const decoded = decode(said.slice(said.indexOf('\n') + 1), { bytesMax: 1_024 })
  const read = decoded.ok ? shaped(questionShape, decoded.value) : decoded
  return read.ok ? read.value : undefined
}

/** In the words that the asking home can read. */
export function answerTo(question: string, answer: ProjectResponse): string {
  const { known, people } = answer
  return encode(unshape(question.startsWith(marks.all) ? answer : { known, people }))
}
