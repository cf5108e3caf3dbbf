// Runs jobs that have the files and directories of Nextflow's tasks, at other sites and with plain
// Slurm. Neither Debian nor conda-forge has Nextflow, so the test writes wrappers of the same
// structure: each task has a directory below `work`, in which `.command.run` links the inputs by
// their absolute paths, runs `.command.sh` and writes `.exitcode` last.

import { shellWord } from '../../protocol/base/shell-word.ts'
import { openCampus, type Campus, type SiteId, type User } from '../campus/campus.ts'
import { assert, suite } from '../harness.ts'
import { hosts, openProject } from './campus/compared.ts'
import { installPrefix } from './campus/conda.ts'

const t = suite('Nextflow work directory layouts')
let campus: Campus
let ada: User
const pipeline = '/home/ada/.nextflow/assets/lab/counts'
const environment = '/scratch/ada/run/work/conda/env-5f1c'
const reads = '/scratch/ada/reads/year=2024/sample A.fq'

t.before(async (ctx) => {
  campus = await openCampus(ctx)
  ada = campus.site('slurm').user('ada')
  await installPrefix(ctx, ada, `${ada.home}/miniforge3`, ['python=3.12', 'conda'])
  await installPrefix(ctx, ada, environment, ['pigz'])
  ada.write(reads, 'ACGT\nTTGA\n')
  ada.write(`${pipeline}/main.nf`, 'workflow {}\n')
  ada.write(`${pipeline}/lib/Checks.groovy`, 'class Checks {}\n')
  ada.write(`${pipeline}/assets/header.txt`, 'lines\n')
  ada.write(
    `${pipeline}/bin/count_lines`,
    '#!/bin/bash\ncat "$(dirname "$0")/../assets/header.txt"; cat "$@" | wc -l\n',
  )
})

interface Task {
  readonly directory: string
  readonly command: string
  /** Absolute paths, by their names in the task. */
  readonly inputs: Readonly<Record<string, string>>
  /** The links are created by `.command.stage`, as for a long list of inputs. */
  readonly hasStageFile?: boolean
  /** The command runs in a temporary directory, from which its output is copied. */
  readonly usesScratch?: boolean
  readonly usesConda?: boolean
}

function writeTask(task: Task): void {
  const { directory, command, inputs } = task
  const links = Object.entries(inputs)
    .map(([name, path]) => `rm -f ${escaped(name)}; ln -s ${escaped(path)} ${escaped(name)}`)
    .join('\n')
  const base = `$(conda info --json | awk '/conda_prefix/ { gsub(/[",]/, ""); print $2 }')`
  if (task.hasStageFile) ada.write(`${directory}/.command.stage`, `${links}\n`)
  ada.write(`${directory}/.command.sh`, `#!/bin/bash -ue\n${command}\n`)
  ada.write(
    `${directory}/.command.run`,
    `#!/bin/bash
#SBATCH -J nf-step_(1)
#SBATCH -o ${directory}/.command.log
#SBATCH --no-requeue
#SBATCH --signal B:USR2@30
#SBATCH -t 00:05:00
set -e -u
link_inputs() {
  ${task.hasStageFile ? `bash ${directory}/.command.stage` : links}
}
finish() {
  status=\${status:=$?}
  printf -- $status > ${directory}/.exitcode
  rm -rf $local_directory
  exit $status
}
launch() {
  /bin/bash -ue ${directory}/.command.sh
}
main() {
  trap finish EXIT
  local_directory=${task.usesScratch ? '"$(mktemp -d)"' : "''"}
  touch ${directory}/.command.begin
  set +u
  ${task.usesConda ? `source ${base}/bin/activate ${environment}` : ''}
  export PATH="$PATH:${pipeline}/bin"
  set -u
  [[ $local_directory ]] && cd $local_directory
  link_inputs
  set +e
  (set -o pipefail; (launch | tee .command.out) 3>&1 1>&2 2>&3 | tee .command.err) &
  wait $! || status=$?
  if [[ $local_directory ]]; then cp -fRL .command.{out,err} *.txt ${directory}; fi
}
entry=\${1:-main}
$entry
`,
  )
}

function escaped(path: string): string {
  return path.replaceAll(' ', '\\ ')
}

for (const host of [undefined, ...hosts]) {
  const work = `/scratch/ada/run/work/${host?.slice(0, 2) ?? 'pl'}`
  const at = host ? `at ${host}` : 'with plain Slurm'

  t(
    `tasks that use ~/.nextflow, names with spaces, .command.stage and scratch run ${at}`,
    async () => {
      const [first, second] = [`${work}/01`, `${work}/02`]
      const command = 'count_lines "sample A.fq" >"count A.txt"'
      writeTask({ directory: first, command, inputs: { 'sample A.fq': reads } })
      await submit(host, first)
      assert.equal(await resultOf(first, 'count A.txt'), '0 lines\n2\n')
      const inputs = { 'a.in': `${first}/count A.txt`, 'b.in': `${first}/sample A.fq` }
      const options = { hasStageFile: true, usesScratch: true }
      writeTask({ directory: second, command: 'count_lines *.in >all.txt', inputs, ...options })
      await submit(host, second)
      assert.equal(await resultOf(second, 'all.txt'), '0 lines\n4\n')
    },
  )

  t(`a task uses a conda environment in work/conda and an input in work/ ${at}`, async () => {
    const directory = `${work}/04`
    ada.write(`${work}/03/earlier.txt`, 'earlier\n')
    const command = 'pigz <in | pigz -d >out.txt; command -v pigz >>out.txt'
    writeTask({ directory, command, inputs: { in: `${work}/03/earlier.txt` }, usesConda: true })
    await submit(host, directory)
    assert.equal(await resultOf(directory, 'out.txt'), `0 earlier\n${environment}/bin/pigz\n`)
  })

  t(`each array task returns its output and exit code to its own directory ${at}`, async () => {
    const directories = [0, 1, 2].map((index) => `${work}/1${index}`)
    for (const [index, directory] of directories.entries()) {
      const command = `count_lines in >out.txt; exit ${index === 2 ? 3 : 0}`
      writeTask({ directory, command, inputs: { in: reads } })
    }
    const launcher = `${work}/20`
    ada.write(
      `${launcher}/.command.sh`,
      `#!/bin/bash -ue
directories=( ${directories.join(' ')} )
export task_directory=\${directories[SLURM_ARRAY_TASK_ID]}
cd $task_directory
bash $task_directory/.command.run 2>&1 > $task_directory/.command.log
`,
    )
    const header = '#!/bin/bash\n#SBATCH --array 0-2\n#SBATCH -o /dev/null\n#SBATCH -t 5\n'
    ada.write(`${launcher}/.command.run`, `${header}/bin/bash -ue ${launcher}/.command.sh\n`)
    await submit(host, launcher, 3)
    assert.equal(
      await Promise.all(directories.map((directory) => resultOf(directory, 'out.txt'))),
      ['0 lines\n2\n', '0 lines\n2\n', '3 lines\n2\n'],
    )
  })
}

async function submit(host: SiteId | undefined, directory: string, code = 0): Promise<void> {
  await openProject(campus, { name: 'run', files: { 'nextflow.config': '' } }, host).run(
    `PATH=$PATH:~/miniforge3/condabin; cd ${directory}; sbatch -W .command.run && code=0 || code=$?
    test $code = ${code} || { tail .command.log ../1?/.command.log; exit 1; }`,
  )
}

function resultOf(directory: string, name: string): Promise<string> {
  return ada.run(`echo -n "$(cat .exitcode) "; cat ${shellWord(name)}`, { cwd: directory })
}
