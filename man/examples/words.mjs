#!/usr/bin/env node
// A job queue without a client library: each job counts the words of a text.
//
// Usage: words.mjs ask KEY <TEXT    submit a job, and print its result
//        words.mjs work [N]         work on jobs, N at a time
//
// The queue is $RINGFS/queues/words. A note has at most 64 KiB, so the texts are
// files in $TEXTS, a folder that all machines share. words.py does the same.
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import { open, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';

const QUEUE = `${process.env.RINGFS}/queues/words`;
const TEXTS = process.env.TEXTS;

function die(message) {
	console.error(message);
	process.exit(1);
}

async function countWords(job) {
	const words = (await readFile(`${TEXTS}/${job.text}`, 'utf8')).match(/\S+/g);
	if (!words) throw new RangeError('the text is empty');
	return words.length;
}

// Return the word, the fields and the size of the first record, if it is complete.
function decode(bytes) {
	const textAt = (at) => bytes.toString('latin1', at, at + 64);
	const word = /^[^ \n]*/.exec(textAt(0))[0], fields = {};
	let at = word.length, head;
	while ((head = /^ ([^=]+)=(\d+):/.exec(textAt(at)))) {
		const start = at + head[0].length;
		at = start + Number(head[2]);
		fields[head[1]] = bytes.toString('utf8', start, at);
	}
	return bytes[at] === 10 && { word, fields, size: at + 1 };
}

// Open ctl as a `worker` or a `watch`, and call handlers[word] for each record.
// Node.js cannot poll(2) a regular file, so inotify signals new records. No event
// reports that the daemon has died, so a timer also reads once a second.
function connect(form, handlers) {
	const fd = fs.openSync(`${QUEUE}/ctl`, fs.constants.O_RDWR | fs.constants.O_NONBLOCK);
	const chunk = Buffer.alloc(65536);
	let unread = Buffer.alloc(0);
	const read = () => {
		try {
			for (;;) unread = Buffer.concat([unread, chunk.subarray(0, fs.readSync(fd, chunk))]);
		} catch (error) {
			if (error.code !== 'EAGAIN') die(`lost the ringfs daemon: ${error.message}`);
		}
		for (let r; (r = decode(unread)); handlers[r.word]?.(r.fields))
			unread = unread.subarray(r.size);
	};
	const watcher = fs.watch(`${QUEUE}/status`, read), timer = setInterval(read, 1000);
	fs.writeSync(fd, `${form}\n`);
	return {
		send(word, fields) {
			const encode = ([name, v]) => ` ${name}=${Buffer.byteLength(`${v}`)}:${v}`;
			fs.writeSync(fd, `${word}${Object.entries(fields).map(encode).join('')}\n`);
		},
		close() {
			watcher.close();
			clearInterval(timer);
			fs.closeSync(fd);
		},
	};
}

// Nothing is submitted before the rename, however this process ends.
async function submit(key, text) {
	if (/^\.|\//.test(key)) throw new Error(`${key}: a key is a file name and must not begin with a dot`);
	const name = randomUUID(), scratch = `${QUEUE}/submit/.${name}`;
	const file = await open(`${TEXTS}/${name}`, 'wx');
	await file.writeFile(text).then(() => file.sync()).finally(() => file.close());
	try {
		await writeFile(scratch, JSON.stringify({ text: name }));
		await rename(scratch, `${QUEUE}/submit/${key}`);
	} catch (error) {
		if (error.code !== 'EEXIST') throw error;
		await rm(`${TEXTS}/${name}`); // the job already exists: use its result
	} finally {
		await rm(scratch, { force: true });
	}
}

async function resultOf(key) {
	let ctl;
	const end = await new Promise((resolve) => {
		const ask = () => ctl.send('ask', { key });
		const hear = (news) => news.key === key && news.state !== 'pending' && resolve(news);
		const removed = () => resolve({ state: 'removed' });
		ctl = connect('watch', { answer: hear, changed: hear, missed: ask, removed });
		ask();
	});
	ctl.close();
	if (end.state !== 'done') throw new Error(`${key}: ${end.error ?? end.state}`);
	return JSON.parse(await readFile(`${QUEUE}/done/${key}`)).result;
}

function work(n) {
	// 64 characters never have more than the 256 bytes of a reason.
	const fail = (token, error) =>
		ctl.send('give', { token, why: `${error}`.replace(/[\0\s]+/g, ' ').slice(0, 64) });
	const ctl = connect('worker', {
		async key({ token, note }) {
			try {
				ctl.send('begin', { token });
			} catch (error) {
				if (error.code !== 'ESTALE') throw error;
				return ctl.send('want', { n: 1 }); // the key was reassigned
			}
			try {
				// The note keeps the job: if we die now, it can be repeated.
				const job = JSON.parse(note), result = await countWords(job);
				ctl.send('note', { token, note: JSON.stringify({ ...job, result }) });
			} catch (error) {
				fail(token, error);
			}
			ctl.send('want', { n: 1 });
		},
		saved({ token, errno }) {
			if (errno === '0') ctl.send('keep', { token });
			else fail(token, `the result was refused with errno ${errno}`);
		},
		done({ errno }) {
			// Exiting gives back the keys that this process still holds.
			if (errno !== '0' && errno !== '2') throw new Error(`the ring says errno ${errno}`);
		},
		stopping: () => die('the ringfs daemon is stopping'),
		removed: () => process.exit(),
	});
	ctl.send('want', { n });
	process.on('SIGTERM', () => process.exit());
}

const [verb, argument] = process.argv.slice(2);
try {
	if (verb === 'work') {
		work(argument ?? 1);
	} else if (verb === 'ask' && argument) {
		await submit(argument, await buffer(process.stdin));
		console.log(await resultOf(argument));
	} else {
		throw new Error('usage: words.mjs ask KEY <TEXT, or words.mjs work [N]');
	}
} catch (error) {
	die(error.message);
}
