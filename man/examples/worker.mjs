#!/usr/bin/env node
// Usage: worker.mjs DIR, where DIR is a queue or the mount. See ringfs-programming(7).
import { open, readFile, rename } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';

const queue = process.argv[2];
async function work(take) {
	const job = `${queue}/${(await take.readFile('utf8')).slice(0, -1)}`;
	console.log('shipping', (await readFile(job, 'utf8')).trim()); // your work
	await rename(job, `${queue}/done/${job.split('/').pop()}`);
}
for (;;) {
	await open(`${queue}/take`, 'r+')
		.then((take) => work(take).finally(() => take.close()))
		.catch((error) => sleep(1000, console.error(error.message)));
}
