// Tests jobs that leave a full cluster, and need files that their scripts do not name.
// group: native-clusters

import { assert, suite } from '../../harness.ts'
import { atFullGridEngine } from './campuses.ts'
import { hasEnded, nativeUser } from './native-site.ts'

const t = suite('campus: files that a job misses at another site')

const discarded = '\ngridnode: the output above is from a run at another site that was discarded\n'

/** Returns a Python expression for a path that no scanner can see. */
const computed = (path: string): string =>
  `bytes.fromhex('${Buffer.from(path).toString('hex')}').decode()`
const python = (code: string): string => `python3 -c "import glob, os; ${code}"`

atFullGridEngine(
  t,
  '[MISS-2] [MISS-4] a task that lacked a file runs again at its home, and no other',
  async ({ campus, owner, empty }) => {
    const user = campus.site('sge').user(owner)
    const work = nativeUser(campus, 'sge', 'grid_engine', owner)
    const stays = async (job: string) =>
      (await work.until(job, (one) => hasEnded(one) || one.native?.staysBecause)).native!
        .staysBecause

    async function submit(name: string, script: string): Promise<string> {
      await work.enter(name)
      const header = '#!/bin/bash\n#$ -cwd -l h_rt=900 -r y -j y -o out'
      work.write('job.sh', `${header}\necho "at $GRIDNODE_SITE" >>ran\n${script}\n`)
      return work.run('qsub -terse job.sh')
    }

    await user.run(`mkdir data samples; echo 7 >data/x.csv; touch samples/a samples/b
    git config --global user.name ada; git config --global user.email ada@sge.example
    git init -q repo; git -C repo commit -q --allow-empty -m first`)

    const good = await submit('good', `module load python/3.11; ls; ${python('import json')}`)
    const fails = await submit('fails', `${python('import json')}; exit 3`)
    const cases = [
      ['repo/sub', `os.system(${computed('git log --format=%s')})`, '~/repo/.git', 'first'],
      ['lists', `print(len(glob.glob(${computed('../samples/*')})))`, '~/samples', '2'],
      [
        'reads',
        `print(open(os.getenv(${computed('HOME')}) + ${computed('/data/x.csv')}).read(1))`,
        '~/data/x.csv',
        '7',
      ],
    ] as const
    const jobs = []
    // This task ends at another site only if it is stopped.
    const waits = (name: string) =>
      name === 'lists' ? '; [ -z "$GRIDNODE_SITE" ] || sleep 900' : ''
    for (const [name, code] of cases) jobs.push(await submit(name, python(code) + waits(name)))
    assert.equal(
      [await stays(good), await stays(fails)],
      [undefined, 'it failed at slurm.example: exit code 3'],
    )
    for (const [at, [, , path]] of cases.entries()) {
      assert.match((await stays(jobs[at]!))!, `at slurm.example, it needed ${path}`)
    }
    const again = await work.run('qsub -terse -o again job.sh')
    const shared = await work.run(
      "GRIDNODE_BATCH_OPTIONS='--share ~/data/x.csv' qsub -terse -o shared job.sh",
    )
    assert.match((await stays(again))!, 'an earlier job of this script needed ~/data/x.csv')
    assert.equal([await stays(shared), (await work.status(shared)).state], [undefined, 'done'])

    await empty()
    for (const [at, [name, , , output]] of cases.entries()) {
      assert.equal((await work.until(jobs[at]!, hasEnded)).state, 'done')
      // Grid Engine appends to the output of the first run, if that has arrived.
      assert.equal(user.read(`${name}/out`).split(discarded).at(-1), `${output}\n`)
    }
    assert.equal(user.read('lists/out'), `0\n${discarded}2\n`)
    assert.equal([user.read('good/ran'), user.read('lists/ran')], ['at slurm.example\n', 'at \n'])
    // [MISS-9]
    for (const [name, job] of Object.entries({ fails, lists: jobs[1]! })) {
      await work.until(job, hasEnded)
      await user.run(`gridnode job apply ${job}`)
      assert.equal(user.read(`${name}/ran`), 'at \nat slurm.example\n')
    }
  },
)

atFullGridEngine(
  t,
  '[MISS-1] the lookups of MPI ranks on two nodes are recorded',
  async ({ campus, owner }) => {
    const user = nativeUser(campus, 'sge', 'slurm', owner)
    await user.enter('mpi')
    await user.run('touch ~/.rank3')
    user.write(
      'sum.c',
      `#include <mpi.h>
#include <stdio.h>
int main(int argc, char **argv) {
  int rank, sum; char path[32];
  MPI_Init(&argc, &argv); MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  sprintf(path, "..%c.rank%d", 47, rank); fopen(path, "r");
  MPI_Reduce(&rank, &sum, 1, MPI_INT, MPI_SUM, 0, MPI_COMM_WORLD);
  if (rank == 0) printf("sum %d\\n", sum);
  return MPI_Finalize();
}
`,
    )
    user.write(
      'job.sh',
      `#!/bin/bash
#SBATCH -N 2 --ntasks-per-node 2 -t 5 -o out
module load openmpi/4.1; mpicc -o sum sum.c && mpirun ./sum
[ -s .gridnode/lookups-intact ] && [ -s .gridnode/lookups.1 ] && echo intact
`,
    )
    await user.run('GRIDNODE_BATCH_OPTIONS=--sites=remote sbatch -W job.sh; [ $? = 79 ]')
    assert.match(user.read('out'), /^sum 6$/m)
    assert.match(user.read('out'), /^intact$/m)
    assert.match(user.read('out'), 'needed ~/.rank3, which was not sent')
  },
)
