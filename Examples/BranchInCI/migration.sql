-- The change of a pull request, which has to work on the rows that production has.
ALTER TABLE customers ADD COLUMN domain text;
UPDATE customers SET domain = split_part(email, '@', 2);
ALTER TABLE customers ALTER COLUMN domain SET NOT NULL;
