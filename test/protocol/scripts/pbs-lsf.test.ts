// Tests scripts of PBS Pro, Torque, LSF and Grid Engine, including the quirks of their own parsers.

import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import { signalText } from '../../../protocol/rules/jobs/process-settings.ts'
import {
  dialectOf,
  formatDirectiveError,
  readDirectives,
} from '../../../protocol/scripts/directives.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('PBS, LSF and Grid Engine directives')

/** Returns a short summary of the parsed options, or the first error. */
function meant(dialect: Dialect, script: string): string {
  const read = readDirectives(script, { dialect })
  if (!read.ok) return `refused ${formatDirectiveError(read.refusal.faults[0]!)}`
  const { name, cores, memoryMib, walltimeSeconds, gpus, chunks, array, licences, queue } =
    read.value.options
  const words = [
    name,
    cores && `${cores}c`,
    memoryMib && `${memoryMib}M`,
    gpus && `${gpus}g`,
    walltimeSeconds && `${walltimeSeconds}s`,
    chunks?.map((one) => `${one.nodes}x${one.cores}c${one.memoryMib}M${one.gpus}g`).join('+'),
    array && `[${array.tasks.map((range) => range.join('-')).join()}]%${array.atOnce}`,
    licences?.map((one) => `${one.name}:${one.count}`).join(),
    queue,
  ]
  return words.filter((word) => word !== undefined && word !== 0).join(' ')
}

function holds(dialect: Dialect, cases: readonly (readonly [string, string])[]): void {
  const got = cases.map(([script]) => [script, meant(dialect, script)])
  assert.equal(
    got,
    cases.map(([script, words]) => [script, words]),
  )
}

t('PBS Pro directives yield the expected job options or error', () =>
  holds('pbs', [
    ['#PBS -l ncpus=4,mem=8gb -N a', 'a 4c 8192M'],
    ['  #PBS -N indented', 'indented'],
    ['#PBS-N joined', 'joined'],
    ['# PBS -N x', ''],
    ['#PBS -N a\n#PBS -N b', 'b'],
    ['#PBS -l mem=1gb\n#PBS -l mem=2gb', '1024M'],
    ['#PBS -l walltime=90', '90s'],
    ['#PBS -l walltime=1:30', '90s'],
    ['#PBS -l walltime=1:2:3', '3723s'],
    ['#PBS -l walltime=9.6', '10s'],
    [
      '#PBS -l walltime=1:0:0:0',
      'refused line 1: #PBS -l walltime: expected seconds, M:S or H:M:S ' +
        "such as 24:00:00, got '1:0:0:0'",
    ],
    ['#PBS -l select=2:ncpus=4:mem=8gb+1:ncpus=16:ngpus=1', '2x4c8192M0g+1x16c0M1g'],
    ['#PBS -l select=1:ncpus=4:mem=100mb', '4c 100M'],
    ['#PBS -l select=3', '3x1c0M0g'],
    ['#PBS -l select=2:ncpus=4 -l place=pack', '8c'],
    ['#PBS -l select=2:ncpus=4 -l place=scatter', '2x4c0M0g'],
    ['#PBS -l nodes=2:ppn=4,mem=4gb', '2x4c2048M0g'],
    ['#PBS -l nodes=1:ppn=8', '8c'],
    ['#PBS -J 1-9:4', '[1-1,5-5,9-9]%0'],
    ['#PBS -J 1-10%3', '[1-10]%3'],
    ['#PBS -J 5', "refused line 1: #PBS -J: expected a range such as 1-100:2, got '5'"],
    [
      '#PBS -N a # note',
      "refused line 1: #PBS: qsub rejects a comment after options: '# " + "note'; remove it",
    ],
    [
      '#PBS -l select=1:ncpus=2 -l mem=1gb',
      'refused line 1: #PBS -l mem: qsub rejects it together with ' +
        'select (#PBS -l select); move it into the chunk',
    ],
    ['#PBS -l select=2:ncpus=4 -l place=scatter:excl,filesystems=home:data', '2x4c0M0g'],
    ['#GRID --require true\n#PBS -l select=2:ncpus=4:model=x', '2x4c0M0g'],
    ['#PBS -l select=1:ncpus=4:ngpus=1:gpu_type=v100', '4c 1g'],
    ['#PBS -N a \\\n-q long\n#PBS -l ncpus=2', 'a 2c long'],
    ['#PBS -jVNx', 'refused line 1: #PBS -j: ' + "expected oe, eo or n, got 'VNx'"],
    ['#PBS -Vr n -hN x', 'x'],
    ['#PBS -Z', 'refused line 1: #PBS -Z: unknown option'],
    ['echo a\n#PBS -N late', ''],
    [': a\n#PBS -N colon', 'colon'],
    ['\n\n#PBS -N blank', 'blank'],
    ['cat <<E\n#PBS -N here\nE', ''],
    ['#PBS -N "q"', 'q'],
    ['#PBS -N "a', 'refused line 1: #PBS: ' + 'unterminated quote'],
    ['#PBS -l mem=1000', '1M'],
    ['#PBS -l mem=2gw', '16384M'],
    ['#PBS -l mem=4G', '4096M'],
    ['#PBS -l ncpus=4,wd -l storage=gdata/a+scratch/b', '4c'],
    ['#PBS -l mppwidth=40,mppnppn=16,mppdepth=2,mppmem=1gb', '2x32c16384M0g+1x16c8192M0g'],
    ['#PBS -l select=1:ngpus=1:gpu_model=any', '1c 1g'],
    ['#PBS -q q1@server', 'q1'],
    ['#PBS -l cput=10', ''],
    ['#PBS -l nodes=2:ppn=4,ncpus=16', '2x8c0M0g'],
    ['#PBS -l nodes=2:ppn=2:cpp=3', '2x6c0M0g'],
    ['#PBS -l nodes=1:ppn=4+1:ppn=2,ncpus=12', '1x8c0M0g+1x4c0M0g'],
    ['#PBS -l nodes=2:ppn=4,ncpus=8', '2x4c0M0g'],
    ['#PBS -l nodes=2,ncpus=8', '2x4c0M0g'],
    ['#PBS -l select=1:ncpus=4:mpiprocs=0', '4c'],
    [
      '#PBS -l select=2:ncpus=4:ncpus=2',
      "refused line 1: #PBS -l select: ncpus appears twice in the chunk '2:ncpus=4:ncpus=2'",
    ],
    ['#PBS -N .a', '.a'],
    [
      '#PBS -N "a b"',
      'refused line 1: #PBS -N: expected a name without ' +
        "spaces that starts with a letter, a digit or one of _.+-, got 'a b'",
    ],
    [
      '#PBS -l walltime=99999:00:00',
      'refused line 1: #PBS -l walltime: expected at most 366 days ' +
        "(or override it with #GRID --walltime), got '99999:00:00'",
    ],
    ['#GRID --walltime 3h\n#PBS -l walltime=99999:00:00', '10800s'],
    [
      '#PBS -l mem=1.5gb',
      'refused line 1: #PBS -l mem: expected an integer with b, kb, mb, gb or tb ' +
        "such as 4gb, got '1.5gb'",
    ],
  ]),
)

t('Torque', () =>
  holds('torque', [
    ['#PBS -l nodes=2:ppn=4+1:ppn=8', '2x4c0M0g+1x8c0M0g'],
    ['#PBS -l mem=1gb -l mem=2gb', '2048M'],
    ['#PBS -t 0-4,9%2', '[0-4,9-9]%2'],
    ['#PBS -l walltime=1:0:0:0', '86400s'],
    ['#PBS -N a # note', 'a'],
    ['#PBS -l nodes=1:ppn=4:gpus=2', '4c 2g'],
    ['#PBS -t 3', '[3-3]%0'],
    ['#PBS -l nodes=2:ppn=4,pmem=1gb', '2x4c4096M0g'],
    ['#PBS -l procs=8', '8c'],
    ['#PBS -l vmem=2gb', '2048M'],
    ['#PBS -l mem=1gb,vmem=2gb', '1024M'],
    ['#PBS -l nodes=1:ppn=2#shared', '2c'],
    [
      '#PBS -l nodes=n01+2',
      'refused line 1: #PBS -l nodes n01: n01 is cluster-specific, and the ' +
        'job may run elsewhere; ' +
        "override it by stating the job's requirements with --require (--require true for none)",
    ],
    ['#GRID --require true\n#PBS -l nodes=2:ppn=4:intel', '2x4c0M0g'],
    ['#PBS -l qos=flex,nodes=1:ppn=2#excl', '2c'],
    ['#PBS -l nodes=1:ppn=2,naccesspolicy=singlejob -u eve', '2c'],
  ]),
)

t('a directive with a typographic dash is rejected in each dialect', () => {
  const faults = (line: string): unknown => {
    const read = readDirectives(`#!/bin/sh\n${line}\n`)
    return !read.ok && read.refusal.faults.map(formatDirectiveError)
  }
  const lines = [
    '#$ –pe smp 8',
    '#PBS –l ncpus=4',
    '#BSUB –n 8',
    '#BSUB -J a –n 8',
    '#PBS -t 1-4 –N x',
    '#$ -N a —cwd',
    '#PBS -N a −l ncpus=2',
  ]
  assert.equal(
    lines.map(faults),
    lines.map((line) => {
      const word = /[–—−]\w+/.exec(line)![0]
      const prefix = line.split(' ')[0]!
      return [
        `line 2: ${prefix}: '${word}' starts with a typographic dash, as inserted by word ` +
          'processors; replace it with -',
      ]
    }),
  )
})

t('a #GRID option overrides an invalid name, project or queue', () => {
  const lines = [
    '#PBS -N "my job" -A "my project"',
    '#BSUB -P "my project"',
    '#$ -N a:b -P a:b',
    '#SBATCH -A "my project" -p "a;b"',
  ]
  const said = '#GRID --name x --project y --queue z'
  const found = lines.map((line) => {
    const bare = readDirectives(`#!/bin/sh\n${line}\n`)
    const mended = assert.accepted(readDirectives(`#!/bin/sh\n${said}\n${line}\n`))
    return [bare.ok, mended.options.name, mended.options.project, mended.options.queue]
  })
  assert.equal(
    found,
    lines.map(() => [false, 'x', 'y', 'z']),
  )
})

t('LSF', () =>
  holds('lsf', [
    ['#BSUB -J a -n 4 -W 1:30', 'a 4c 5400s'],
    ['# BSUB -J a', 'a'],
    ['  #  BSUB -J a', 'a'],
    ['#BSUB-J a', 'a'],
    ['#BSUB a -J b', ''],
    ['ls\n#BSUB -J late', 'late'],
    ['#BSUB -J a # -q b', 'a'],
    ['#BSUB -J a#b', 'a#b'],
    ['#BSUB -n4 -Jx -qlong', 'x 4c long'],
    ['#BSUB -n 2\n#BSUB -n 4', '2c'],
    ['#BSUB -W 90', '5400s'],
    ['#BSUB -W 1:00/host', '3600s'],
    ['#BSUB -M 2048', '2M'],
    ['#BSUB -M 4GB', '4096M'],
    ['#BSUB -R rusage[mem=4000]', '4000M'],
    ['#BSUB -R "rusage[mem=4000] span[hosts=1]" -n 8', '8c 4000M'],
    ['#BSUB -n 16 -R span[ptile=8]', '2x8c0M0g'],
    ['#BSUB -n 5 -R span[ptile=2]', '2x2c0M0g+1x1c0M0g'],
    ['#BSUB -R rusage[mem=100]\n#BSUB -R span[hosts=1]', '100M'],
    ['#BSUB -R "rusage[mem=1GB:lic=2]"', '1024M lic:2'],
    ['#BSUB -R "select[mem>500]"', '500M'],
    ['#BSUB -R "1*{span[hosts=1]} + 8*{span[ptile=4]}"', '1x1c0M0g+2x4c0M0g'],
    ['#BSUB -n 2 -R affinity[core(4)]', '8c'],
    ['#BSUB -gpu num=2:mode=shared', '2g'],
    ['#BSUB -J "a[1-9:4]%2"', 'a [1-1,5-5,9-9]%2'],
    ['#BSUB -J [1-3]', '[1-3]%0'],
    ['#BSUB -J a[1,3-5]', 'a [1-1,3-5]%0'],
    ['#BSUB -n 4,8', '4c'],
    ['#BSUB -q "a b"', 'a'],
    ['#BSUB -J "two words" -n 2', 'two words 2c'],
    ['#BSUB -n 2 \\\n -J joined', 'joined 2c'],
    ["#BSUB -R'rusage[mem=10]'", '10M'],
    ['#BSUB -oo out -n 3', '3c'],
    ['#BSUB -J a\r', 'a'],
    ['#BSUB -n 4 -x -a openmpi', '4c'],
    ['#GRID --cores 8\n#BSUB -nnodes 1', '8c'],
    [
      '#BSUB -nnodes 2 -alloc_flags smt4',
      'refused line 1: #BSUB -nnodes: node sizes vary, ' +
        'and no local daemon is running to report them; specify the number of cores, for ' +
        'example with #GRID --cores',
    ],
    [
      '#BSUB -n x',
      "refused line 1: #BSUB -n: expected a number of slots such as 4 or 4,8, got 'x'",
    ],
    ['#BSUB -y 3', 'refused line 1: #BSUB -y: unknown option'],
    ['#BSUB -n 4 -gpu num=1/task', '4c 4g'],
    ['#BSUB -n 4 -gpu num=1/host', '4c 1g'],
    ['#BSUB -n 8 -gpu "num=1/task" -R "span[ptile=4]"', '2x4c0M4g'],
    ['#BSUB -n 8 -R "rusage[mem=4G/task] span[ptile=4]"', '2x4c16384M0g'],
    ['#BSUB -n 8 -R "rusage[mem=4G/job] span[ptile=4]"', '2x4c2048M0g'],
    ['#BSUB -n 8 -R "rusage[mem=4G/host] span[ptile=4]"', '2x4c4096M0g'],
    [
      '#BSUB -n 6 -R "rusage[ngpus_physical=1/task:lic=1/task] span[ptile=4]"',
      '1x4c0M4g+1x2c0M2g lic:6',
    ],
    ['#BSUB -n 8 -R "rusage[lic=1/host] span[ptile=4]"', '2x4c0M0g lic:2'],
    ['#BSUB -n 8 -R "rusage[lic=3] span[ptile=4]"', '2x4c0M0g lic:3'],
    [
      '#BSUB -R "rusage[ngpus_shared=20]"',
      'refused line 1: #BSUB -R rusage: ngpus_shared requests ' +
        'fractions of GPUs; request entire GPUs with -gpu num=1 (or override it with #GRID --gpus)',
    ],
    ['#GRID --gpus 1\n#BSUB -R "rusage[ngpus_shared=20]"', '1g'],
    ['#BSUB -gpu num=1::mode=shared:mps=no: -R "rusage[mem=10,ngpus_excl_p=0,]"', '10M 1g'],
    ['#BSUB -n 8 -R span[block=1]', '8c'],
    ['#BSUB -n 2 -extsched X[] -csm y -Q 3 -U res', '2c'],
    ['#BSUB -n 2 -R "select[mem < 2TB]"', '2c'],
    [
      '#BSUB -n 2 stray -J a',
      "refused line 1: #BSUB: 'stray' is not part of any option; bsub would ignore " +
        'all options after it',
    ],
  ]),
)

t(
  'Grid Engine: a soft time limit becomes a signal, or the walltime if there is no hard limit',
  () => {
    const signal = (line: string): unknown => {
      const { options } = assert.accepted(
        readDirectives(`#$ ${line}\n`, { dialect: 'grid_engine' }),
      )
      return [options.walltimeSeconds, options.warningSignal && signalText(options.warningSignal)]
    }
    assert.equal(signal('-l h_rt=1:0:0,s_rt=0:55:0'), [3_600, 'B:USR1@300'])
    assert.equal(signal('-l s_rt=0:55:0'), [3_300, undefined])
    assert.equal(signal('-l h_rt=60,s_rt=60'), [60, undefined])
    assert.equal(signal('-notify -l h_rt=600'), [600, 'B:USR2@60'])
    holds('grid_engine', [['#$ -l mfree=2G,gpu=1,gpu_type=P100 -pe smp 2', '2c 4096M 2g']])
    const either = readDirectives('#$ -l gpu=1,gpu_type=A40|A100\n', { dialect: 'grid_engine' })
    const { gpuModel, nodeSelection } = assert.accepted(either).options
    assert.equal([gpuModel, nodeSelection?.[0]?.value], [undefined, 'gpu_type=A40|A100'])
  },
)

t("each scheduler's mail options map to notifications of the start, end and failures", () => {
  const told = (dialect: Dialect, line: string): unknown =>
    assert.accepted(readDirectives(line, { dialect })).options.notify
  assert.equal(told('pbs', '#PBS -m b'), ['start'])
  assert.equal(told('pbs', '#PBS -m abe'), ['start', 'end', 'fail'])
  assert.equal(told('grid_engine', '#$ -m beas'), ['start', 'end', 'fail'])
  assert.equal(told('lsf', '#BSUB -B -N'), ['start', 'end'])
  assert.equal(told('pbs', '#PBS -m n'), [])
})

t('a PBS chunk without ncpus and an ambiguous LSF memory request produce a notice', () => {
  const notes = (line: string): string[] =>
    assert.accepted(readDirectives(`#!/bin/sh\n${line}\n`)).ignored.map(({ why }) => why)
  assert.match(notes('#PBS -l select=4:mem=1gb')[0]!, 'a chunk without ncpus has one core')
  assert.equal(notes('#PBS -l select=4:ncpus=2'), [])
  assert.match(notes('#BSUB -n 4 -R rusage[mem=4GB]')[0]!, 'memory is per host')
  assert.equal(notes('#BSUB -n 1 -R rusage[mem=4GB]'), [])
  assert.match(notes('#BSUB -M 2000')[0]!, 'only 2 MiB of memory')
})

t('detects whether a script was written for PBS Pro or Torque', () => {
  const flavour = (line: string): unknown => dialectOf(`#!/bin/sh\n${line}\n`, undefined)
  const torque = [
    '#PBS -t 1-4',
    '#PBS -l nodes=1:ppn=4 # a comment',
    '#PBS -l procs=8',
    '#PBS -l walltime=1:0:0:0',
    '#PBS -l nodes=1:gpus=2',
  ]
  const pro = [
    '#PBS -l nodes=1:ppn=4',
    '#PBS -l select=2 # a comment',
    '#PBS -P abc -l pmem=1gb',
    '#PBS -lselect=1:ncpus=2 -l pvmem=9gb',
    '#PBS -l ncpus=4,pmem=1gb',
  ]
  assert.equal(
    torque.map(flavour),
    torque.map(() => 'torque'),
  )
  assert.equal(
    pro.map(flavour),
    pro.map(() => 'pbs'),
  )
})

t('a PBS dependency is accepted regardless of the server name in its job id', () => {
  const line = '#PBS -W depend=afterok:1.host@host:2.host,afterany:3@host\n'
  const read = assert.accepted(readDirectives(line, { dialect: 'pbs' }))
  assert.equal(
    read.options.dependencies!.list.map(({ kind, job }) => `${kind} ${job}`),
    ['afterok 1', 'afterok 2', 'afterany 3'],
  )
})

t('an LSF array may depend on another array task by task', () => {
  const read = assert.accepted(
    readDirectives('#BSUB -J b[1-5] -w "done(a[*])"\n', { dialect: 'lsf' }),
  )
  assert.equal(
    read.options.dependencies!.list.map(({ kind, job }) => [kind, job]),
    [['aftercorr', 'a']],
  )
})

t('a PBS chunk has mpiprocs processes, or one by default, regardless of its cores', () => {
  const slots = (line: string): string | undefined => {
    const read = assert.accepted(readDirectives(`#!/bin/sh\n${line}\n`, { dialect: 'pbs' }))
    return read.options.slots?.map(({ nodes, processes }) => `${nodes}x${processes}`).join(' ')
  }
  assert.equal(slots('#PBS -l select=2:ncpus=4'), '2x1')
  assert.equal(slots('#PBS -l select=2:ncpus=4:mpiprocs=4+1:ncpus=8'), '2x4 1x1')
  assert.equal(slots('#PBS -l select=2:ncpus=4+1:ncpus=8:mpiprocs=3 -l place=pack'), '1x5')
  assert.equal(slots('#PBS -l nodes=2:ppn=4,ncpus=16'), '2x4')
  assert.equal(slots('#PBS -l nodes=1:ppn=2:cpp=3+2:ncpus=4'), '1x2 2x1')
  assert.equal(slots('#PBS -l ncpus=4'), undefined)
})

t('the thread count of a PBS process comes from the first chunk', () => {
  const threads = (line: string): unknown => {
    const read = assert.accepted(readDirectives(`#!/bin/sh\n${line}\n`, { dialect: 'pbs' }))
    return read.options.environment?.map(({ name, value }) => `${name}=${value}`).join(' ')
  }
  assert.equal(
    threads('#PBS -l select=1:ncpus=8:ompthreads=4+2:ncpus=2:ompthreads=1'),
    'NCPUS=4 OMP_NUM_THREADS=4',
  )
  assert.equal(threads('#PBS -l select=2:ncpus=8 -l place=pack'), 'NCPUS=8 OMP_NUM_THREADS=8')
  assert.equal(threads('#PBS -l select=2:ncpus=8'), undefined)
})

t('of repeated options, bsub takes the last name or file and the first limit', () => {
  const words = '-o a -o b -J first -J last -n 1 -n 2 -W 5 -W 6'
  for (const [script, args] of [
    [`#BSUB ${words}\n`, []],
    ['#BSUB -o c\n', words.split(' ')],
  ] as const) {
    const { options } = assert.accepted(readDirectives(script, { dialect: 'lsf', args }))
    const { stdoutPath, name, cores, walltimeSeconds } = options
    assert.equal([stdoutPath, name, cores, walltimeSeconds], ['b', 'last', 1, 300])
  }
})
