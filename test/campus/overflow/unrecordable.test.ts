// Tests that programs which the recorder obstructs or disturbs succeed, however they are submitted.
// group: overflow-jobs

import { assert } from '../../harness.ts'
import { jobsGroup as group } from './groups.ts'
import { jobDirectory } from './job-directory.ts'

const t = group.suite('campus: programs that cannot be recorded')

const files = {
  Makefile: 'test:\n\tcc -fsanitize=address -o checked ok.c && ./checked\n',
  'ok.c': 'int main() { return 0; }\n',
  'wrapper.pl': 'exit(system(lc "GDB", qw(-batch -return-child-result -ex run /bin/true)) != 0)\n',
  'wait.c': `#include <sys/sem.h>\n#include <unistd.h>
  int main() {
    int id = semget(IPC_PRIVATE, 1, 0600);
    for (int worker = 1; worker <= 2; worker++)
      if (!fork()) return usleep(worker * 300000), semop(id, &(struct sembuf){0, 1, 0}, 1);
    return semop(id, &(struct sembuf){0, -2, 0}, 1) | semctl(id, 0, IPC_RMID);
  }\n`,
}
const commands = {
  sanitizer: 'make test',
  debugger: 'perl wrapper.pl',
  ring: 'fio --name=a --ioengine=io_uring --rw=write --size=64k --unlink=1',
  semaphore: 'cc -o wait wait.c && ./wait',
  agent: 'ssh-agent sh -c "sleep 1; ls"',
}
const inputs = Object.keys(files).map((name) => `--in ${name}`)

for (const [name, command] of Object.entries(commands)) {
  t.together(`[HOST-6] [HOST-8] ${command} succeeds`, async () => {
    const user = group.home().user('ada')
    // The script ignores a failure.
    const directory = (way: string) => {
      const cwd = `unrecordable/${name}-${way}`
      for (const [file, text] of Object.entries(files)) user.write(`${cwd}/${file}`, text)
      return { cwd, ...jobDirectory(group.home(), cwd, `${command}; echo $? >code`) }
    }
    const [forwarded, batch, submitted] = ['overflow', 'batch', 'submit'].map(directory)
    const options = '-t 5 --mem 400'
    const id = await forwarded!.submit(`-p grid ${options}`)
    // Without a home, an obstructed job must be declared.
    const declared = name === 'semaphore' ? '' : 'GRIDNODE_BATCH_CHECK=off GRIDNODE_SHARE=. '
    await user.run(`${declared}GRIDNODE_BATCH_OPTIONS=--sites=remote sbatch -W ${options} job.sh`, {
      cwd: batch!.cwd,
      compat: 'slurm',
    })
    await user.run(
      `gridnode submit --sites remote ${options.replace('-t', '--time')} ${inputs.join(' ')} --out code --fetch got job.sh`,
      { cwd: submitted!.cwd },
    )
    await forwarded!.until(id, /^COMPLETED/)
    const codes = [forwarded!.read('code'), batch!.read('code'), submitted!.read('got/code')]
    assert.equal(codes, ['0\n', '0\n', '0\n'])
  })
}
