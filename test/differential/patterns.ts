// Lists the ways in which the concurrent jobs of a case use the same files.

import type { Random } from '../sim/random.ts'
import { sh, type Job } from './case.ts'
import { beside, ignoring, type Draft } from './generate.ts'

/** The files of one use of a pattern. */
interface Subject {
  readonly random: Random
  readonly path: string
  /** The number of tasks and local jobs. */
  readonly total: number
}

interface Role {
  /** The position of the job in its case. */
  readonly at: number
  /** A shell word that differs for each task. */
  readonly who: string
  readonly isLocal: boolean
  /** The job is local, and nothing else runs in the real directory, so no job waits for its lock. */
  readonly mayHoldLock: boolean
}

export type Pattern = (subject: Subject) => (role: Role) => Draft & Pick<Job, 'opening'>

const obstacle = 'shared'

/** No run may be repeated for these. */
export const independent = {
  sweep:
    ({ path }) =>
    ({ who }) => ({
      needs: { [path]: `input of ${path}\n` },
      command: `${sh`mkdir -p ${`${path}.d`}; cat ${path} >${`${path}.d`}`}/out${who}`,
    }),
  append: ({ random, path }) => {
    const [needs, word] = [random.pick([{}, { [path]: `head of ${path}\n` }]), sh`${path}`]
    return ({ who, isLocal }) => {
      const row = `echo ${path} row ${who}`
      if (isLocal && random.bernoulli(700))
        return { needs, opening: { command: `exec 8>>${path}` }, command: `${row} >&8` }
      const command = random.pick([
        `${row} >>${path}`,
        `${row} >>${word}`,
        `${row} | dd status=none conv=notrunc oflag=append of=${word}`,
        `exec 7>>${word}; ${row} >&7; ${row} again >&7`,
      ])
      return { needs, command }
    }
  },
} satisfies Record<string, Pattern>

export const contending = {
  claim: ({ random, path }) => {
    const item = `${sh`${path}`}/$item`
    const claim = random.pick([
      `(set -C; true >${item}.taken)`,
      `${sh`${'mkdir'}`} ${item}.taken`,
      `ln -s taken ${item}.taken`,
      `mv ${item} ${item}.taken`,
    ])
    const needs = Object.fromEntries(
      ['A', 'B', 'C'].map((one) => [`${path}/${one}`, `item ${one}\n`]),
    )
    const work = `echo result $item >${item}.txt`
    const command = `for item in A B C; do if ${claim} 2>&-; then ${work}; break; fi; done`
    return () => ({ obstacle, needs, command })
  },
  lock: ({ random, path }) => {
    const lock = random.pick([path, `${path}.guard`])
    const needs = { [lock]: '', [path]: 'A B C D\n' }
    const write = sh`echo $rest >${path}; echo result $item >${path}.$item`
    return ({ mayHoldLock }) => ({
      obstacle,
      needs,
      ...(mayHoldLock
        ? { opening: { lock, command: `read item rest <${path}` }, command: write }
        : {
            command: `(${sh`${'flock'} 9; read item rest <${path}`}; ${write}) ${sh`9>>${lock}`}`,
          }),
    })
  },
  update:
    ({ random, path }) =>
    () => ({
      obstacle,
      needs: { [path]: '0\n' },
      command: random.pick([
        sh`read n <${path}; echo $n+1 >${path}`,
        sh`read n <${path}; echo $n+1 1<>${path}`,
        sh`read n <${path}; echo $n+1 >${path}.new; mv ${path}.new ${path}`,
        sh`sed -i '1s/$/+1/' ${path}`,
        sh`n=$(wc -l <${path}); echo line $n >>${path}`,
      ]),
    }),
  overwrite: ({ random, path }) => {
    const [needs, word] = [random.pick([{}, { [path]: `first ${path}\n` }]), sh`${path}`]
    return ({ who }) => ({
      obstacle,
      needs,
      command: random.pick([
        `echo ${path} of ${who} >${word}`,
        `echo ${path} of ${who} >${word}.new; mv ${word}.new ${word}`,
        `echo ${path} of all >${word}`,
        `echo ${path} of ${who} >>${word}`,
        `rm -f ${word}`,
      ]),
    })
  },
  truncate:
    ({ path }) =>
    ({ who, isLocal }) => ({
      obstacle,
      needs: { [path]: `first ${path}\n` },
      ...(isLocal && { opening: { command: `exec 6>>${path}` } }),
      command: `echo ${path} of ${who} ${isLocal ? '>&6' : sh`>${path}`}`,
    }),
  probe: ({ random, path }) => {
    const word = sh`${path}`
    const command = random.pick([
      `[ -e ${word} ] || echo ${path} of % >${word}`,
      `[ -e ${word} ] || { true >${word}; echo first >${word}.%; }`,
      `[ -s ${word} ] || echo head >>${word}; echo ${path} row % >>${word}`,
    ])
    return ({ who }) => ({ obstacle, command: command.replace('%', () => who) })
  },
  summary:
    ({ path, total }) =>
    ({ who }) => {
      const word = sh`${path}`
      const summarize = `set -- ${word}/part*; [ $# != ${total} ] || cat "$@" >${word}.all`
      const command = `echo part ${who} >${word}/part${who}; ${summarize}`
      return { obstacle, needs: { [`${path}/about`]: '' }, command }
    },
} satisfies Record<string, Pattern>

/** Some jobs change what the others only read. */
export const input: Pattern =
  ({ random, path }) =>
  ({ at, who }) => ({
    obstacle,
    needs: { [path]: `first ${path}\n` },
    command:
      at % 2 === 0
        ? `${sh`cat ${path} >${path}`}.${who}`
        : random.pick([`echo ${path} of ${who} ${sh`>${path}`}`, sh`rm -f ${path}`]),
  })

/** Write skew: each job reads what another one writes. */
export const skew: Pattern =
  ({ path }) =>
  ({ at, who }) => ({
    obstacle,
    needs: { [`${path}.0`]: 'left\n', [`${path}.1`]: 'right\n' },
    command: `read n ${sh`<${path}.${at % 2}`}; echo $n ${who} ${sh`>${path}.${1 - (at % 2)}`}`,
  })

/** Each job writes the same results, like a script that its user has submitted again. */
export const resubmission: Pattern =
  ({ path }) =>
  () => ({
    obstacle,
    needs: { [path]: 'started\n' },
    command: sh`echo result >${path}.txt; echo finished >${path}`,
  })

/** The second job publishes the result of the first, which may not return, and deletes its input. */
export const pipeline: Pattern = ({ random, path }) => {
  const [directory, why] = random.pick([
    ['../side', { obstacle: 'outside' }],
    ['done', { obstacle: 'ignored' }],
    ['results', {}],
  ] as const)
  const result = `${directory}/old`
  return ({ at }) => ({
    ...why,
    needs: { ...beside, ...ignoring, [result]: 'stale\n', [path]: 'raw data\n' },
    command:
      at === 0
        ? sh`mkdir -p ${directory} && cat ${path} >${result}`
        : `cp ${result} published && rm ${path}`,
  })
}
