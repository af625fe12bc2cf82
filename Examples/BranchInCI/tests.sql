DO $$
BEGIN
  ASSERT EXISTS (SELECT FROM customers), 'the branch has no customers';
  ASSERT NOT EXISTS (SELECT FROM customers WHERE domain = ''), 'a customer has no domain';
END $$;
