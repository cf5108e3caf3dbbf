// Generates a case in which a host could answer otherwise than the home. Its script ignores errors.

import { seededRandom, type Random } from '../sim/random.ts'
import { sh, type Case, type Job, type Step } from './case.ts'
import type { Draft } from './generate.ts'
import type { Entry } from './tree.ts'
import { createZone, zoneCommand } from './zone.ts'

interface Feature extends Draft, Pick<Case, 'freeBytes' | 'sharedTable'> {
  /** Symbolic links among the inputs, with their texts. */
  readonly links?: Readonly<Record<string, string>>
  /** What a dependent job does, if the case has no other feature. */
  readonly follower?: string
  /** Only a run in the real directory has the same result. */
  readonly needsHome?: true
  /** What a local job does before the job starts, and after its copy-back. */
  readonly local?: { readonly opening?: string; readonly command: string }
}

/** The job gets this installation as a layer, so each of its directories is a separate mount. */
const model = '../../model/bin/model'
const installation = {
  [model]: '#!/bin/sh\nexec "$@"\n',
  '../../model/lib/libmodel.so': 'input library\n',
  '../../model/runs/field': 'input field\n',
}

const withoutHome = "sed 's|.*/project/run|~|; s|.*/via/|~/via/|'"

/** Paths in `sh` are decoded at run time, and so are not sent or made writable for their sake. */
const features: Readonly<Record<string, (random: Random) => Feature>> = {
  software(random) {
    const [field, other] = ['../../model/runs/field', '../../model/runs/new']
    const change = random.pick([
      sh`echo write field >${field}`,
      sh`echo append field >>${field}`,
      sh`echo write field >${other}`,
      sh`rm ${field}`,
      sh`mv ${field} ${other}`,
      sh`[ -w ${field} ] && echo write field >${field}`,
    ])
    const command = `${model} true; ${change}; ${sh`cat ${field} ${other} >seen`}`
    return { command, needs: installation, obstacle: 'outside' }
  },
  reference(random) {
    const use = random.pick([
      sh`echo write index >${'../ref/genome.idx'}`,
      sh`echo append genome >>${'../ref/genome'}`,
      sh`ln ${'../ref/genome'} local-genome`,
    ])
    const command = `cat ../ref/genome >copied; ${use}`
    return { command, needs: { '../ref/genome': 'input genome\n' }, obstacle: 'outside' }
  },
  crossing(random) {
    const rename = (from: string, to: string) => `perl -e 'rename shift, shift' ${from} ${to}`
    const use = random.pick([
      'ln ../data/input linked; wc -l <linked >count',
      `echo write part >part; ${rename('part', '../results/final')}`,
      `mkdir made; echo write made >made/file; ${rename('made', '../results/made')}`,
      'echo write part >part; ln part ../results/final',
      rename('../data/input', 'taken'),
      'mv ../data/input ../results/input',
    ])
    return {
      command: `${model} cat ../data/input >../results/log; ${use}`,
      needs: { ...installation, '../data/input': 'input data\n', '../results/log': 'input log\n' },
    }
  },
  space(random) {
    const bytes = random.between(600, 900) * 1_024
    const fill = (path: string) => `{ cat raw; head -c ${bytes} /dev/zero; } >${path}`
    return {
      command: random.pick([
        `${fill('result')}; rm raw`,
        `${fill('scratch')}; wc -c <scratch >result; rm scratch`,
        `${fill('scratch')}; wc -c <scratch >result; true >scratch`,
      ]),
      needs: { raw: 'input raw\n', result: 'input result\n' },
      freeBytes: random.between(0, 500) * 1_024,
      obstacle: 'limit',
    }
  },
  times: (random) => ({
    command: random.pick([
      'ls -ct saved >by-time',
      "find saved -type f -printf '%C@ %p\\n' | sort -n | cut -d ' ' -f 2 >by-time",
    ]),
    needs: inRandomOrder(random, (at) => `saved/step${at}`),
  }),
  listing(random) {
    const directory = random.pick(['.', 'items'])
    return {
      command: `find ${directory} -maxdepth 1 -name '*.item' | sed -n ${random.between(1, 3)},5p >picked`,
      needs: inRandomOrder(random, (at) => `${directory}/${at}.item`.replace('./', '')),
    }
  },
  lines: (random) => ({
    command: `seq -f 'remote,%020g' ${random.between(3_000, 9_000)} >>all.csv`,
    needs: { 'all.csv': 'input header\n' },
    sharedTable: 'all.csv',
  }),
  move: (random) => ({
    command: random.pick([
      'mv out out.old; mkdir out',
      'mv out/live out/live.1',
      'mv out/live out/live.1; echo write new >out/live',
    ]),
    needs: { 'out/live': 'input live\n' },
    local: { opening: 'exec 9>>out/live', command: 'echo late line >&9' },
  }),
  link: (random) => ({
    command: random.pick([
      'ln state/ckpt latest',
      'echo write ckpt >state/ckpt; ln -f state/ckpt latest',
      'cp -al state snapshot',
    ]),
    needs: { 'state/ckpt': 'input ckpt\n', latest: 'input latest\n' },
    local: { command: 'echo late line >>state/ckpt' },
  }),
  symlink(random) {
    const text = random.pick([
      '~/project/run/real/x',
      '~/project/run/real/',
      '~/project/run/./real//x',
      '~/project/run/absent',
      '~/project/run/hop',
      '~/project/run/../beside/y',
      '~/via/run/real/x',
      './real/x',
      'real/',
      '../run/real/x',
      '../beside/y',
    ])
    const use = random.pick([
      `readlink alias hop | ${withoutHome} >texts`,
      `ln -sfr real/x hop; ln -s "$(pwd -P)/${random.pick(['./real/x', '../run/real'])}" fresh`,
      // A relative link that moves may lead out of the job's files.
      ...(text.startsWith('~')
        ? ['mkdir done; mv alias done/', 'mkdir done; cp -a alias done/; cat done/alias >through']
        : []),
    ])
    return {
      command: use,
      follower: `readlink alias hop fresh done/alias | ${withoutHome} >inherited`,
      needs: { 'real/x': 'input x\n', '../beside/y': 'input y\n' },
      links: { alias: text, hop: '~/project/run/real/x', '../../via': 'project' },
    }
  },
}

export function generateHostCase(seed: number): Case {
  const random = seededRandom(seed, 'host')
  let count = 10
  const names = Object.keys(features)
  const chosen = [
    names[seed % names.length]!,
    ...(random.bernoulli(500) ? [random.pick(names)] : []),
  ]
  const [first, ...others] = [...new Set(chosen)].map((pattern) => ({
    ...features[pattern]!(random),
    pattern,
  }))
  // A second run in place would meet the local programs, which leaves no serial order.
  const isBusy = ({ local, sharedTable }: Feature): boolean => (local ?? sharedTable) !== undefined
  const fits = (one: Feature) =>
    !(isBusy(one) || isBusy(first!)) || !(one.obstacle || first!.obstacle)
  const all = [first!, ...others.filter((one) => fits(one) && !(one.local && first!.local))]
  const zone = createZone(random, () => count++, 2)
  const files = new Map<string, Entry>(zone.entries)
  for (const { needs = {} } of all)
    for (const [path, content] of Object.entries(needs)) add(files, path, content)
  for (const { links = {} } of all)
    for (const [path, target] of Object.entries(links)) files.set(path, { kind: 'link', target })
  const drafts: Draft[] = [...all, { command: zoneCommand(zone) }, { command: 'echo finished' }]
  const operations = drafts.map(({ command, obstacle, pattern }) => ({
    command,
    id: count++,
    ...(obstacle && { obstacle }),
    ...(pattern && { pattern }),
  }))
  const locals = all.flatMap(({ local }) => local ?? [])
  const opening = locals.find((one) => one.opening)?.opening
  const local: Job = {
    id: 2,
    tasks: 1,
    exitCode: 0,
    isLocal: true,
    operations: locals.map(({ command }) => ({ command, id: count++ })),
    ...(opening && { opening: { command: opening } }),
  }
  const followers: Job[] = (all.length === 1 && first!.follower ? [first!.follower] : []).map(
    (command) => ({
      id: 3,
      tasks: 1,
      exitCode: 0,
      after: { job: 1, kind: 'afterok' },
      operations: [{ command, id: count++ }],
    }),
  )
  const step = (kind: Step['kind'], job: number): Step => ({ kind, job })
  return {
    files,
    jobs: [
      { id: 1, tasks: 1, exitCode: 0, operations },
      ...(locals.length > 0 ? [local] : followers),
    ],
    steps:
      locals.length > 0
        ? [step('start', 2), step('start', 1), step('finish', 1), step('finish', 2)]
        : [step('start', 1), ...followers.map(({ id }) => step('start', id))],
    mode: all.some(({ needsHome }) => needsHome)
      ? 'home'
      : random.pick(['no agent', 'agent', 'home'] as const),
    runsToEnd: true,
    isLiteral: false,
    isStepwise: false,
    hasBatchView: random.bernoulli(400),
    edits: [],
    interruptions:
      !all.some(isBusy) && random.bernoulli(150)
        ? [{ kind: 'kill', write: random.between(1, 40) }]
        : [],
    freeBytes: all.find(({ freeBytes }) => freeBytes !== undefined)?.freeBytes,
    sharedTable: all.find(({ sharedTable }) => sharedTable)?.sharedTable,
  }
}

function inRandomOrder(random: Random, pathOf: (at: number) => string): Record<string, string> {
  const ranks = Array.from({ length: 6 }, () => random.int(1_000))
  const order = [...ranks.keys()].toSorted((a, b) => ranks[a]! - ranks[b]!)
  return Object.fromEntries(order.map((at) => [pathOf(at), `input ${pathOf(at)}\n`]))
}

function add(files: Map<string, Entry>, path: string, content: string): void {
  for (const { index } of path.matchAll(/(?<!\.\.)\//g))
    files.set(path.slice(0, index), { kind: 'directory', mode: 0o755 })
  files.set(path, { kind: 'file', content, mode: content.startsWith('#!') ? 0o755 : 0o644 })
}
